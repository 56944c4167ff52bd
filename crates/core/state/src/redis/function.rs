//! Functions: FCALL, FUNCTION. They run as scripts do ([`script`](super::script)).
//!
//! Libraries are kept as rows:
//!
//! ```text
//! FUNCTIONS  library:NAME            -> source
//!            function:NAME           -> the library's name
//!            libraries               -> all names of libraries
//! ```

use super::args::is;
use super::errors::SYNTAX;
use super::script::{World, keys_and_args, script_result, with_engine};
use super::{Call, CommandResult, rdb};
use crate::executor::CommandError;
use crate::keyspace::row::Kind;
use crate::keyspace::{Answer, Bucket, lock};
use base::Bytes;
use base::codec::{Reader, Writer};
use lua::Library;

const FUNCTIONS: Bucket = Bucket(lock::BUCKET.0 - 3);

fn library_key(name: &[u8]) -> Vec<u8> {
    [b"library:", name].concat()
}

fn function_key(name: &[u8]) -> Vec<u8> {
    [b"function:", name].concat()
}

impl Call<'_, '_> {
    fn libraries(&mut self) -> Vec<Bytes> {
        let Some(row) = self.executor.find(FUNCTIONS, b"libraries") else { return Vec::new() };
        let mut reader = Reader::new(row.value);
        std::iter::from_fn(|| (reader.left() > 0).then(|| reader.blob().ok())?).collect()
    }

    fn keep_libraries(&mut self, names: &[Bytes]) {
        let mut out = Writer::new();
        names.iter().for_each(|name| out.blob(name));
        self.executor.put_value(FUNCTIONS, b"libraries", (Kind::String, out.finish()), None);
    }

    fn library(&mut self, name: &[u8]) -> Option<Result<Library, Bytes>> {
        let row = self.executor.find(FUNCTIONS, &library_key(name))?;
        Some(with_engine(|engine| engine.load_library(&row.value)))
    }

    fn drop_library(&mut self, name: &[u8]) -> bool {
        let Some(library) = self.library(name) else { return false };
        for function in library.into_iter().flat_map(|library| library.functions) {
            self.executor.delete(FUNCTIONS, &function_key(&function.name));
        }
        self.executor.delete(FUNCTIONS, &library_key(name));
        let mut names = self.libraries();
        names.retain(|known| known != name);
        self.keep_libraries(&names);
        true
    }
}

fn call_function(on: &mut Call, read_only: bool) -> CommandResult {
    let args = on.args;
    let (keys, argv) = keys_and_args(args)?;
    let missing = || CommandError::of("ERR Function not found");
    let row = on.executor.find(FUNCTIONS, &function_key(&args[1])).ok_or_else(missing)?;
    let library = on.library(&row.value).ok_or_else(missing)?.map_err(|text| text.to_vec())?;
    script_result(with_engine(|engine| {
        engine.call_function(&library, &args[1], keys, argv, read_only, &mut World::of(on))
    }))
}

/// FCALL function numkeys [key ...] [arg ...]
pub(super) fn fcall(on: &mut Call) -> CommandResult {
    call_function(on, false)
}

pub(super) fn fcall_ro(on: &mut Call) -> CommandResult {
    call_function(on, true)
}

/// FUNCTION LOAD [REPLACE] code
pub(super) fn load(on: &mut Call) -> CommandResult {
    let (replace, source) = match &on.args[2..] {
        [source] => (false, source.clone()),
        [word, source] if is(word, "replace") => (true, source.clone()),
        [word, ..] => return Err(CommandError::quoting("ERR Unknown option given: ", word, "")),
        [] => return Err(SYNTAX),
    };
    let library =
        with_engine(|engine| engine.load_library(&source)).map_err(|text| text.to_vec())?;
    let name = library.name.clone();
    on.join(vec![library], replace)?;
    Ok(Answer::Bytes(name))
}

impl Call<'_, '_> {
    /// These libraries are there from now on, all or none.
    fn join(&mut self, libraries: Vec<Library>, replace: bool) -> Result<(), CommandError> {
        for Library { name, functions, .. } in &libraries {
            if !replace && self.executor.find(FUNCTIONS, &library_key(name)).is_some() {
                return Err(CommandError::quoting("ERR Library '", name, "' already exists"));
            }
            for function in functions {
                let owner = self.executor.find(FUNCTIONS, &function_key(&function.name));
                if owner.is_some_and(|row| row.value != name) {
                    return Err(CommandError::quoting(
                        "ERR Function ",
                        &function.name,
                        " already exists",
                    ));
                }
            }
        }
        for Library { name, functions, source, .. } in libraries {
            self.drop_library(&name);
            let mut put = |key: Vec<u8>, value: Bytes| {
                self.executor.put_value(FUNCTIONS, &key, (Kind::String, value), None);
            };
            put(library_key(&name), source);
            functions.iter().for_each(|it| put(function_key(&it.name), name.clone()));
            let mut names = self.libraries();
            names.push(name);
            self.keep_libraries(&names);
        }
        Ok(())
    }
}

/// FUNCTION DUMP: all libraries as Redis writes them.
pub(super) fn dump(on: &mut Call) -> CommandResult {
    let names = on.libraries().into_iter();
    let sources: Vec<Bytes> =
        names.filter_map(|name| Some(on.library(&name)?.ok()?.source)).collect();
    Ok(Answer::Bytes(rdb::file::dump_functions(&sources)))
}

/// FUNCTION RESTORE payload [FLUSH|APPEND|REPLACE]
pub(super) fn restore(on: &mut Call) -> CommandResult {
    let says = |word: &str| on.args.get(3).is_some_and(|how| is(how, word));
    let (flush, replace) = (says("flush"), says("replace"));
    match on.args.len() {
        3 => {}
        4 if flush || replace || says("append") => {}
        4 => {
            return Err("ERR Wrong restore policy given, value should be either FLUSH, APPEND or \
                        REPLACE."
                .into());
        }
        _ => return Err(SYNTAX),
    }
    let sources =
        rdb::file::restore_functions(on.args[2].clone()).map_err(|broken| match broken {
            None => CommandError::of("ERR DUMP payload version or checksum are wrong"),
            Some(_) => CommandError::of("ERR given type is not a function"),
        })?;
    let load = |source: &Bytes| with_engine(|engine| engine.load_library(source));
    let libraries: Result<Vec<Library>, Bytes> = sources.iter().map(load).collect();
    let libraries = libraries.map_err(|text| text.to_vec())?;
    if flush {
        for name in on.libraries() {
            on.drop_library(&name);
        }
    }
    on.join(libraries, replace)?;
    Ok(Answer::Done)
}

/// FUNCTION DELETE library
pub(super) fn delete(on: &mut Call) -> CommandResult {
    match on.drop_library(&on.args[2].clone()) {
        true => Ok(Answer::Done),
        false => Err("ERR Library not found".into()),
    }
}

/// FUNCTION FLUSH [ASYNC|SYNC]
pub(super) fn flush(on: &mut Call) -> CommandResult {
    match &on.args[2..] {
        [] => {}
        [how] if is(how, "async") || is(how, "sync") => {}
        _ => return Err("ERR FUNCTION FLUSH only supports SYNC|ASYNC option".into()),
    }
    on.executor.reset(crate::keyspace::row::space(FUNCTIONS));
    Ok(Answer::Done)
}

fn text(text: &'static str) -> Answer {
    Answer::Bytes(Bytes::from_static(text.as_bytes()))
}

/// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
pub(super) fn list(on: &mut Call) -> CommandResult {
    let (mut pattern, mut with_code) = (None, false);
    let mut rest = on.args[2..].iter();
    while let Some(option) = rest.next() {
        if is(option, "withcode") && !with_code {
            with_code = true;
        } else if is(option, "libraryname") && pattern.is_none() {
            let wanted = rest.next().ok_or("ERR library name argument was not given")?;
            pattern = Some(wanted.clone());
        } else {
            return Err(CommandError::quoting("ERR Unknown argument ", option, ""));
        }
    }
    let mut all = Vec::new();
    for name in on.libraries() {
        let wanted = |pattern: &Bytes| crate::keyspace::glob::matches(pattern, &name);
        if !pattern.as_ref().is_none_or(wanted) {
            continue;
        }
        let Some(Ok(library)) = on.library(&name) else { continue };
        let functions = library.functions.iter().map(|function| {
            let flags = function.flags.names().into_iter();
            let flags = flags.map(|flag| Answer::Status(Bytes::from_static(flag.as_bytes())));
            Answer::Map(vec![
                text("name"),
                Answer::Bytes(function.name.clone()),
                text("description"),
                function.description.clone().map_or(Answer::Nil, Answer::Bytes),
                text("flags"),
                Answer::Set(flags.collect()),
            ])
        });
        let mut about = vec![
            text("library_name"),
            Answer::Bytes(name),
            text("engine"),
            text("LUA"),
            text("functions"),
            Answer::List(functions.collect()),
        ];
        if with_code {
            about.extend([text("library_code"), Answer::Bytes(library.source)]);
        }
        all.push(Answer::Map(about));
    }
    Ok(Answer::List(all))
}

/// FUNCTION STATS
pub(super) fn stats(on: &mut Call) -> CommandResult {
    let (mut libraries, mut functions) = (0, 0);
    for name in on.libraries() {
        libraries += 1;
        functions += on.library(&name).and_then(Result::ok).map_or(0, |it| it.functions.len());
    }
    let counts = vec![
        text("libraries_count"),
        Answer::Integer(libraries),
        text("functions_count"),
        Answer::Integer(functions as i64),
    ];
    let engines = Answer::Map(vec![text("LUA"), Answer::Map(counts)]);
    Ok(Answer::Map(vec![text("running_script"), Answer::Nil, text("engines"), engines]))
}
