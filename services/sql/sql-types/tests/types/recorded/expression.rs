//! Evaluates the small part of SQL that the recorded questions use. Every operator has its own
//! parentheses, so there is no precedence.

use underpin_sql_types::{
    Argument, Cast, Charset, Collation, Context, Declaration, Function, Kind,
};
use underpin_sql_types::{Result, Type, Value};

pub struct Parser<'a> {
    rest: &'a str,
    cx: &'a Context,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str, cx: &'a Context) -> Parser<'a> {
        Parser { rest: text, cx }
    }

    pub fn expression(&mut self) -> Result<Argument> {
        if self.rest.trim_start().starts_with('\'') {
            let text = self.string();
            return Ok(self.literal(text.into()));
        }
        if self.eat("(") {
            let result = self.operation()?;
            assert!(self.eat(")"), "{}", self.rest);
            return Ok(result);
        }
        let word = self.word();
        Ok(match word {
            "null" => self.literal(Value::Null),
            "true" => Argument { ty: Type::boolean(), constant: Some(true.into()) },
            _ if word.starts_with("0x") => self.literal(Value::hex_literal(&word[2..])?),
            _ if self.eat("(") => {
                let result = if word == "cast" { self.cast() } else { self.function(word) }?;
                assert!(self.eat(")"), "{}", self.rest);
                result
            }
            _ if word.starts_with(char::is_uppercase) => self.literal(word.into()),
            _ => self.literal(Value::number(word)?),
        })
    }

    /// `INTERVAL n UNIT` gives two arguments, and FROM separates arguments as a comma does.
    pub fn list(&mut self) -> Result<Vec<Argument>> {
        let mut list = Vec::new();
        while !self.rest.is_empty() && !self.rest.starts_with(')') {
            let _ = self.eat(",") || self.eat("from ");
            self.eat("interval ");
            list.push(self.expression()?);
        }
        Ok(list)
    }

    pub fn declaration(&mut self) -> Declaration {
        use Kind::*;
        let name = self.word();
        let kinds = [TinyInt, SmallInt, MediumInt, Int, BigInt, Decimal, Float, Double, Bit, Year]
            .into_iter()
            .chain([
                Date, Time, DateTime, Timestamp, Char, VarChar, TinyText, Text, Enum, Set, Json,
            ]);
        let collations = [Collation::DEFAULT, Collation::Binary];
        let (kind, mut collation) = kinds
            .flat_map(|kind| collations.map(|collation| (kind, collation)))
            .find(|&(kind, collation)| Type { collation, ..Type::new(kind) }.name() == name)
            .unwrap();
        let parameters = self.parameters();
        let (unsigned, zerofill) = (self.eat("unsigned"), self.eat("zerofill"));
        if self.eat("collate") {
            collation = Collation::from_name(self.word()).unwrap();
        }
        let number = |at: usize| parameters.get(at)?.parse().ok();
        let (length, scale) = (number(0), number(1));
        Declaration { kind, length, scale, unsigned, zerofill, collation, labels: parameters }
    }

    fn parameters(&mut self) -> Vec<String> {
        let list = if self.eat("(") { self.list().unwrap() } else { return Vec::new() };
        self.eat(")");
        list.into_iter().map(|item| item.constant.unwrap().to_text(self.cx)).collect()
    }

    fn operation(&mut self) -> Result<Argument> {
        if let Some(operator) = ["- ", "~ ", "not "].into_iter().find(|prefix| self.eat(prefix)) {
            let operand = self.expression()?;
            return self.call(operator.trim(), vec![operand]);
        }
        let left = self.expression()?;
        let operator = self.word();
        let others = match operator {
            "collate" => {
                let ty = left.ty.collate(Collation::from_name(self.word())?)?;
                return Ok(Argument { ty, ..left });
            }
            "between" => vec![self.expression()?, (self.eat("and"), self.expression()?).1],
            "in" => (self.eat("("), self.list()?, self.eat(")")).1,
            _ => vec![self.expression()?],
        };
        self.call(operator, [vec![left], others].concat())
    }

    fn function(&mut self, name: &str) -> Result<Argument> {
        let arguments = self.list()?;
        if name != "coalesce" {
            return self.call(name, arguments);
        }
        let types: Vec<Type> = arguments.iter().map(|argument| argument.ty.clone()).collect();
        let ty = Type::unify(&types, name)?;
        let first = arguments.into_iter().flat_map(|a| a.constant).find(|value| !value.is_null());
        let value = underpin_sql_types::convert(first.unwrap_or_default(), &ty, self.cx)?;
        Ok(Argument { ty, constant: Some(value) })
    }

    fn cast(&mut self) -> Result<Argument> {
        let operand = self.expression()?;
        self.eat("as");
        let name = self.word();
        let numbers: Vec<u32> = self.parameters().iter().map(|n| n.parse().unwrap()).collect();
        let (length, last) = (numbers.first().copied(), numbers.last().map_or(0, |&n| n as u8));
        let charset = self.eat("charset").then(|| Charset::from_name(self.word()).unwrap());
        let target = match name {
            "signed" => Cast::Signed,
            "unsigned" => Cast::Unsigned,
            "decimal" => Cast::Decimal(length.unwrap_or(10), last),
            "float" => Cast::Float,
            "double" => Cast::Double,
            "char" => Cast::Char(length, charset),
            "binary" => Cast::Binary(length),
            "date" => Cast::Date,
            "datetime" => Cast::DateTime(last),
            "time" => Cast::Time(last),
            "year" => Cast::Year,
            _ => Cast::Json,
        };
        self.apply(&Function::cast(&operand.ty, target, self.cx)?, vec![operand])
    }

    fn call(&self, name: &str, arguments: Vec<Argument>) -> Result<Argument> {
        self.apply(&Function::resolve(name, &arguments, self.cx)?, arguments)
    }

    fn apply(&self, function: &Function, arguments: Vec<Argument>) -> Result<Argument> {
        let values: Vec<Value> = arguments.into_iter().flat_map(|a| a.constant).collect();
        check_other_ways(function, &values, self.cx);
        Ok(Argument { ty: function.ty.clone(), constant: Some(function.call(&values, self.cx)?) })
    }

    fn literal(&self, value: Value) -> Argument {
        Argument { ty: Type::of(&value, self.cx.collation), constant: Some(value) }
    }

    fn string(&mut self) -> String {
        self.eat("'");
        let (text, rest) = self.rest.split_once('\'').unwrap();
        self.rest = rest;
        let part = |part: &str| part.replace(r"\t", "\t").replace(r"\0", "\0");
        text.split(r"\\").map(part).collect::<Vec<_>>().join("\\")
    }

    fn word(&mut self) -> &'a str {
        let text = self.rest.trim_start();
        let (word, rest) = text.split_at(text.find([' ', ',', '(', ')']).unwrap_or(text.len()));
        self.rest = rest;
        word
    }

    fn eat(&mut self, token: &str) -> bool {
        self.rest.trim_start().strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }
}

/// A shortcut, a plain operand and a copy on another node give what the ordinary call gives.
fn check_other_ways(function: &Function, values: &[Value], cx: &Context) {
    if !function.deterministic {
        return;
    }
    // The debug form shows a decimal's hidden digits.
    let outcome = |function: &Function, values: &[Value], cx: Context| {
        format!("{:?} {:?}", function.call(values, &cx), cx.take_warnings())
    };
    let expected = outcome(function, values, cx.fork());
    if let Some(result) = function.shortcut(&Vec::from_iter(values)) {
        assert_eq!(format!("Ok({result:?}) []"), expected, "{function:?} of {values:?}");
    }
    for (at, value) in values.iter().enumerate() {
        let (fork, mut plain) = (cx.fork(), values.to_vec());
        let operand = function.plain_operand(at, value, &fork);
        if let Some(operand) = operand.filter(|_| fork.warning_count() == 0) {
            plain[at] = operand;
            assert_eq!(outcome(function, &plain, fork), expected, "{function:?} of {values:?}");
        }
    }
    let sent = underpin_sql_types::portable::encode(&(function, cx)).unwrap();
    let (copy, cx): (Function, Context) = underpin_sql_types::portable::decode(&sent).unwrap();
    assert_eq!(outcome(&copy, values, cx), expected, "{function:?} of {values:?}");
}
