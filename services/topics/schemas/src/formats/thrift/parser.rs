//! Parses IDL files. Services, namespaces and annotations are skipped.

use super::defaults::{self, Constant, Constants, Pending};
use super::lexer::Lexer;
use super::{Definition, Enum, Field, Idl, Kind, Struct};
use crate::formats::{DEPTH_MAX, Import, checked};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use thrift::Type;

impl Idl {
    /// Parses a file. `imports` are the files that it includes.
    pub fn parse(text: &str, imports: &[Import]) -> Result<Idl, String> {
        let mut all = Declarations::default();
        for Import { name, text } in imports {
            let stem = Path::new(name).file_stem().unwrap_or_default().to_string_lossy();
            all.add_file(text, &format!("{stem}.")).map_err(|why| format!("{name}: {why}"))?;
        }
        all.add_file(text, "")?;
        let Declarations { mut idl, constants, defaults } = all;
        idl.names.iter().try_for_each(|(name, index)| idl.check_definition(name, *index))?;
        defaults::assign(&mut idl, &constants, defaults)?;
        Ok(idl)
    }

    fn check_definition(&self, name: &str, index: usize) -> Result<(), String> {
        let aliased = |index: &usize| match self.definitions[*index] {
            Definition::Alias(Kind::Named(next)) => Some(next),
            _ => None,
        };
        match self.definitions[index] {
            Definition::Missing if name.contains('.') => {
                Err(format!("the type {name} is not defined; name included files with --import"))
            }
            Definition::Missing => Err(format!("the type {name} is not defined")),
            _ if std::iter::successors(Some(index), aliased).nth(DEPTH_MAX).is_some() => {
                Err(format!("the typedef {name} leads to no type within {DEPTH_MAX} steps"))
            }
            _ => Ok(()),
        }
    }
}

/// What the files have declared so far. A type or a constant may be used before its definition.
#[derive(Default)]
struct Declarations {
    idl: Idl,
    constants: Constants,
    defaults: Vec<Pending>,
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// What other files put in front of this file's names.
    prefix: &'a str,
    all: &'a mut Declarations,
}

impl Declarations {
    fn add_file(&mut self, text: &str, prefix: &str) -> Result<(), String> {
        let mut parser = Parser { lexer: Lexer::new(checked(text)?), prefix, all: self };
        while !parser.lexer.peek().is_empty() {
            parser.definition()?;
            parser.end_of_item()?;
        }
        Ok(())
    }
}

impl Parser<'_> {
    fn definition(&mut self) -> Result<(), String> {
        let keyword = self.lexer.peek();
        let parse: fn(&mut Self) -> Result<(), String> = match keyword {
            "include" | "cpp_include" => |it| it.string().map(drop),
            "namespace" => Self::namespace,
            "const" => Self::named_constant,
            "typedef" => Self::alias,
            "enum" => Self::enumeration,
            "struct" | "exception" => |it| it.structure(false),
            "union" => |it| it.structure(true),
            "service" => |it| it.skip_past("}"),
            _ => return Err(self.lexer.unexpected("a definition, such as `struct`")),
        };
        self.lexer.take();
        parse(self)
    }

    fn namespace(&mut self) -> Result<(), String> {
        self.lexer.take();
        self.lexer.name().map(drop)
    }

    fn named_constant(&mut self) -> Result<(), String> {
        self.kind(0)?;
        let name = [self.prefix, self.lexer.name()?].concat();
        self.lexer.expect("=")?;
        let constant = self.constant(0)?;
        self.all.constants.insert(name, constant);
        Ok(())
    }

    fn alias(&mut self) -> Result<(), String> {
        let kind = self.kind(0)?;
        let (_, index) = self.new_name()?;
        self.all.idl.definitions[index] = Definition::Alias(kind);
        Ok(())
    }

    fn enumeration(&mut self) -> Result<(), String> {
        let ((enum_name, index), mut values, mut next) = (self.new_name()?, Enum::default(), 0);
        self.lexer.expect("{")?;
        while !self.lexer.accept("}") {
            let name = self.lexer.name()?;
            if self.lexer.accept("=") {
                next = self.lexer.integer().ok_or_else(|| self.lexer.unexpected("an integer"))?;
            }
            let too_large = |_| self.lexer.located(&format!("{name} does not fit an i32"));
            let number = i32::try_from(next).map_err(too_large)?;
            if values.numbers.insert(name.to_owned(), number).is_some() {
                return Err(self.lexer.located(&format!("{enum_name} has {name} twice")));
            }
            values.names.entry(number).or_insert_with(|| name.to_owned());
            next += 1;
            self.end_of_item()?;
        }
        self.all.idl.definitions[index] = Definition::Enum(values);
        Ok(())
    }

    fn structure(&mut self, is_union: bool) -> Result<(), String> {
        let (struct_name, index) = self.new_name()?;
        let (mut fields, mut names, mut implicit_id) = (BTreeMap::new(), BTreeSet::new(), 0);
        self.lexer.expect("{")?;
        while !self.lexer.accept("}") {
            let field = self.field(index, &mut implicit_id)?;
            let (id, name) = (field.id, field.name.clone());
            if fields.insert(id, field).is_some() || !names.insert(name.clone()) {
                let what = format!("{struct_name} has the id or the name of {id}: {name} twice");
                return Err(self.lexer.located(&what));
            }
            self.end_of_item()?;
        }
        let fields = fields.into_values().collect();
        self.all.idl.definitions[index] = Definition::Struct(Struct { fields, is_union });
        if self.prefix.is_empty() {
            self.all.idl.first_struct.get_or_insert(index);
        }
        Ok(())
    }

    /// Fields without an id are numbered from -1 down.
    fn field(&mut self, structure: usize, implicit_id: &mut i64) -> Result<Field, String> {
        let id = match self.lexer.integer() {
            Some(id) => self.lexer.expect(":").map(|()| id)?,
            None => {
                *implicit_id -= 1;
                *implicit_id
            }
        };
        let too_large = |_| self.lexer.located(&format!("the id {id} does not fit an i16"));
        let id = i16::try_from(id).map_err(too_large)?;
        let is_required = self.lexer.accept("required");
        self.lexer.accept("optional");
        let kind = self.kind(0)?;
        self.lexer.accept("&");
        let name = self.lexer.name()?.to_owned();
        if self.lexer.accept("=") {
            let constant = self.constant(0)?;
            self.all.defaults.push(Pending { structure, id, constant });
        }
        Ok(Field { id, name, kind, is_required, default: None })
    }

    fn kind(&mut self, depth: usize) -> Result<Kind, String> {
        self.check_depth(depth)?;
        let kind = match self.lexer.name()? {
            "bool" => Kind::Scalar(Type::Bool),
            "byte" | "i8" => Kind::Scalar(Type::I8),
            "i16" => Kind::Scalar(Type::I16),
            "i32" => Kind::Scalar(Type::I32),
            "i64" => Kind::Scalar(Type::I64),
            "double" => Kind::Scalar(Type::Double),
            "binary" => Kind::Scalar(Type::Binary),
            "uuid" => Kind::Scalar(Type::Uuid),
            "string" => Kind::String,
            collection @ ("list" | "set" | "map") => self.collection(collection, depth)?,
            name if name.contains('.') => Kind::Named(self.index_of(name.to_owned())),
            name => Kind::Named(self.index_of([self.prefix, name].concat())),
        };
        self.skip_annotations().map(|()| kind)
    }

    fn collection(&mut self, keyword: &str, depth: usize) -> Result<Kind, String> {
        self.skip_cpp_type()?;
        self.lexer.expect("<")?;
        let first = self.kind(depth + 1)?;
        let kind = match keyword {
            "list" => Kind::Items(Type::List, first.into()),
            "set" => Kind::Items(Type::Set, first.into()),
            _ => {
                self.lexer.expect(",")?;
                Kind::Map([first, self.kind(depth + 1)?].into())
            }
        };
        self.lexer.expect(">")?;
        self.skip_cpp_type().map(|()| kind)
    }

    fn constant(&mut self, depth: usize) -> Result<Constant, String> {
        self.check_depth(depth)?;
        if let Some(number) = self.lexer.integer() {
            return Ok(Constant::Integer(number));
        } else if let Some(text) = self.lexer.string() {
            return Ok(Constant::Text(text));
        } else if self.lexer.accept("[") {
            let mut items = Vec::new();
            while !self.lexer.accept("]") {
                items.push(self.constant(depth + 1)?);
                self.end_of_item()?;
            }
            return Ok(Constant::List(items));
        } else if self.lexer.accept("{") {
            let mut pairs = Vec::new();
            while !self.lexer.accept("}") {
                let key = self.constant(depth + 1)?;
                self.lexer.expect(":")?;
                pairs.push([key, self.constant(depth + 1)?]);
                self.end_of_item()?;
            }
            return Ok(Constant::Map(pairs));
        }
        let constant = match (self.lexer.peek(), self.lexer.peek().parse::<f64>()) {
            ("true", _) => Constant::Integer(1),
            ("false", _) => Constant::Integer(0),
            (_, Ok(number)) if number.is_finite() => Constant::Double(number),
            _ => {
                let name = self.lexer.name().map_err(|_| self.lexer.unexpected("a value"))?;
                return Ok(Constant::Name { prefix: self.prefix.into(), name: name.into() });
            }
        };
        self.lexer.take();
        Ok(constant)
    }

    /// Reads the name of a definition, and returns it with its index.
    fn new_name(&mut self) -> Result<(String, usize), String> {
        let name = [self.prefix, self.lexer.name()?].concat();
        let index = self.index_of(name.clone());
        match self.all.idl.definitions[index] {
            Definition::Missing => Ok((name, index)),
            _ => Err(self.lexer.located(&format!("{name} is defined twice"))),
        }
    }

    fn index_of(&mut self, name: String) -> usize {
        let Idl { definitions, names, .. } = &mut self.all.idl;
        *names.entry(name).or_insert_with(|| {
            definitions.push(Definition::Missing);
            definitions.len() - 1
        })
    }

    fn string(&mut self) -> Result<String, String> {
        self.lexer.string().ok_or_else(|| self.lexer.unexpected("a string"))
    }

    fn end_of_item(&mut self) -> Result<(), String> {
        self.skip_annotations()?;
        let _ = self.lexer.accept(",") || self.lexer.accept(";");
        Ok(())
    }

    fn skip_annotations(&mut self) -> Result<(), String> {
        if self.lexer.accept("(") { self.skip_past(")") } else { Ok(()) }
    }

    fn skip_cpp_type(&mut self) -> Result<(), String> {
        if self.lexer.accept("cpp_type") { self.string().map(drop) } else { Ok(()) }
    }

    /// The default of a method's argument may have braces of its own.
    fn skip_past(&mut self, closing: &str) -> Result<(), String> {
        let mut braces = 0_usize;
        loop {
            if matches!(self.lexer.peek(), "" | "/" | "\"" | "'") {
                return Err(self.lexer.unexpected(&format!("`{closing}`")));
            }
            let token = self.lexer.take();
            braces = (braces + usize::from(token == "{")).saturating_sub(usize::from(token == "}"));
            if token == closing && braces == 0 {
                return Ok(());
            }
        }
    }

    fn check_depth(&self, depth: usize) -> Result<(), String> {
        match depth {
            ..=DEPTH_MAX => Ok(()),
            _ => {
                Err(self.lexer.located(&format!("it is nested more than {DEPTH_MAX} levels deep")))
            }
        }
    }
}
