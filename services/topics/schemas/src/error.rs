//! The registry's errors, with Confluent's codes.

use handle::db;
use kit::Denied;
use kit::resources::Interrupt;

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub message: String,
}

/// The first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    BadRequest = 400,
    Login = 40101,
    Forbidden = 40301,
    NoSubject = 40401,
    NoVersion = 40402,
    NoSchema = 40403,
    SubjectDeleted = 40404,
    SubjectNotDeleted = 40405,
    VersionDeleted = 40406,
    VersionNotDeleted = 40407,
    NoLevel = 40408,
    NoMode = 40409,
    Incompatible = 40901,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    Store = 50001,
    Unavailable = 50301,
}

impl Code {
    pub fn because(self, message: impl Into<String>) -> Error {
        Error { code: self, message: message.into() }
    }

    pub fn status(self) -> u16 {
        if self == Code::BadRequest { 400 } else { self as u16 / 100 }
    }
}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Error {
        match error {
            db::Error::NotDone(_) | db::Error::Conflict => Code::Unavailable,
            db::Error::Unknown(_) | db::Error::Refused(_) => Code::Store,
        }
        .because(error.to_string())
    }
}

impl From<Interrupt> for Error {
    fn from(why: Interrupt) -> Error {
        Code::Unavailable.because(why.to_string())
    }
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Error {
        match denied.status().as_u16() {
            401 => Code::Login,
            403 => Code::Forbidden,
            _ => Code::Unavailable,
        }
        .because(denied.to_string())
    }
}
