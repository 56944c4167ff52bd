//! The names and units that settings have in the protocols.

use super::declaration::Kind;
use super::value::Value;

/// A protocol with commands that read and change settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// `CONFIG SET`.
    Redis,
    /// `SET GLOBAL`.
    Mysql,
    /// AlterConfigs on a broker.
    Kafka,
}

/// A setting's name in a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alias {
    /// The protocol.
    pub protocol: Protocol,
    /// The name.
    pub name: &'static str,
    form: Form,
    is_zero_unlimited: bool,
}

/// How a protocol writes a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Same,
    Multiplied(u64),
    Divided(u64),
    Boolean,
}

impl Protocol {
    /// Its name for people.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Redis => "Redis",
            Protocol::Mysql => "MySQL",
            Protocol::Kafka => "Kafka",
        }
    }
}

impl Alias {
    const fn new(protocol: Protocol, name: &'static str) -> Alias {
        Alias { protocol, name, form: Form::Same, is_zero_unlimited: false }
    }

    /// A parameter of Redis.
    pub const fn redis(name: &'static str) -> Alias {
        Alias::new(Protocol::Redis, name)
    }

    /// A global variable of MySQL.
    pub const fn mysql(name: &'static str) -> Alias {
        Alias::new(Protocol::Mysql, name)
    }

    /// A key of Kafka's brokers.
    pub const fn kafka(name: &'static str) -> Alias {
        Alias::new(Protocol::Kafka, name)
    }

    /// The protocol's number is the setting's times this factor. A client's number is rounded up.
    #[must_use]
    pub const fn multiplied_by(self, factor: u64) -> Alias {
        Alias { form: Form::Multiplied(factor), ..self }
    }

    /// The protocol's number is the setting's divided by this.
    #[must_use]
    pub const fn divided_by(self, divisor: u64) -> Alias {
        Alias { form: Form::Divided(divisor), ..self }
    }

    /// The protocol says `true` and `false` for the choices `yes` and `no`.
    #[must_use]
    pub const fn boolean(self) -> Alias {
        Alias { form: Form::Boolean, ..self }
    }

    /// The protocol's 0 means no limit, so it stands for the setting's greatest value.
    #[must_use]
    pub const fn zero_is_unlimited(self) -> Alias {
        Alias { is_zero_unlimited: true, ..self }
    }

    /// A value as the protocol shows it.
    pub fn show(&self, value: &Value) -> String {
        match (self.form, value) {
            // The protocol's 0 would say the opposite.
            (_, Value::Number(0)) if self.is_zero_unlimited => "1".into(),
            (Form::Multiplied(factor), Value::Number(it)) => it.saturating_mul(factor).to_string(),
            (Form::Divided(divisor), Value::Number(it)) => (it / divisor).to_string(),
            (Form::Boolean, Value::Text(word)) => (word == "yes").to_string(),
            (_, Value::Number(number)) => number.to_string(),
            (_, Value::Text(text)) => text.clone(),
            (_, Value::List(items)) => items.join(","),
        }
    }

    /// Reads a client's text. An error has the bounds in the protocol's unit.
    pub(crate) fn read(&self, kind: Kind, text: &str) -> Result<Value, String> {
        let number = |min, max| super::value::number(text.trim().parse().ok(), text, min, max);
        match (self.form, kind) {
            (_, Kind::Number(_, max)) if self.is_zero_unlimited && text.trim() == "0" => {
                Ok(Value::Number(max))
            }
            (Form::Multiplied(factor), Kind::Number(min, max)) => {
                let given = number(min.saturating_mul(factor), max.saturating_mul(factor))?;
                Ok(Value::Number(given.div_ceil(factor)))
            }
            (Form::Divided(divisor), Kind::Number(min, max)) => {
                Ok(Value::Number(number(min.div_ceil(divisor), max / divisor)? * divisor))
            }
            (Form::Boolean, _) => {
                let is_true = Kind::Choice(&["true", "false"]).parse(text)? == "true".into();
                kind.parse(if is_true { "yes" } else { "no" })
            }
            _ => kind.parse(text),
        }
    }
}
