//! The declaration of a setting.

use super::alias::Alias;

/// A setting. Begin with the function for its kind, such as [`Setting::number`].
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Its key in its section, such as `allowed_hosts`.
    pub key: &'static str,
    /// What it takes.
    pub kind: Kind,
    /// Its default, written as for `--set`.
    pub default: &'static str,
    /// Its default in `underpin dev`, where that differs.
    pub dev: Option<&'static str>,
    /// What it is for, in lines of at most 98 characters.
    pub about: &'static [&'static str],
    /// Where its value is kept.
    pub scope: Scope,
    /// Its names in the protocols.
    pub aliases: &'static [Alias],
    /// Whether nodes may have different values. Otherwise the cluster's status names a difference.
    pub may_differ: bool,
    /// Whether its value is hidden from everyone who asks the cluster.
    pub is_secret: bool,
}

/// What a setting takes.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A whole number from the first to the second.
    Number(u64, u64),
    /// A size from the first to the second. `"4 MiB"` is understood too.
    Bytes(u64, u64),
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A list of texts, separated by commas outside of a file. The function checks one of them, and
    /// says what is wrong with it.
    List(fn(&str) -> Result<(), String>),
    /// A text, which a file may also give as a whole number. The function returns its normal form,
    /// or says what was expected.
    Text(fn(&str) -> Result<String, String>),
}

/// Where a setting's value is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The cluster stores it, and restores and standbys get it.
    Cluster,
    /// The same, but a node ignores a restored value that is less strict than its own. The stricter
    /// value is the later word of a choice, the lower number, or a part of the list.
    Protective,
    /// The cluster stores it, but no restore and no standby gets it.
    NeverRestored,
    /// Only the node's own configuration has it, and a change needs a restart.
    Node,
}

impl Setting {
    const fn new(key: &'static str, kind: Kind, default: &'static str) -> Setting {
        Setting {
            key,
            kind,
            default,
            dev: None,
            about: &[],
            scope: Scope::Cluster,
            aliases: &[],
            may_differ: false,
            is_secret: false,
        }
    }

    /// A whole number from `min` to `max`.
    pub const fn number(key: &'static str, min: u64, max: u64, default: &'static str) -> Setting {
        Setting::new(key, Kind::Number(min, max), default)
    }

    /// A size from `min` to `max` bytes.
    pub const fn bytes(key: &'static str, min: u64, max: u64, default: &'static str) -> Setting {
        Setting::new(key, Kind::Bytes(min, max), default)
    }

    /// One of these words.
    pub const fn choice(
        key: &'static str,
        words: &'static [&'static str],
        default: &'static str,
    ) -> Setting {
        Setting::new(key, Kind::Choice(words), default)
    }

    /// See [`Kind::List`].
    pub const fn list(
        key: &'static str,
        check: fn(&str) -> Result<(), String>,
        default: &'static str,
    ) -> Setting {
        Setting::new(key, Kind::List(check), default)
    }

    /// See [`Kind::Text`].
    pub const fn text(
        key: &'static str,
        normalize: fn(&str) -> Result<String, String>,
        default: &'static str,
    ) -> Setting {
        Setting::new(key, Kind::Text(normalize), default)
    }

    /// The same with its description.
    #[must_use]
    pub const fn about(self, about: &'static [&'static str]) -> Setting {
        Setting { about, ..self }
    }

    /// The same with another default in `underpin dev`.
    #[must_use]
    pub const fn dev(self, default: &'static str) -> Setting {
        Setting { dev: Some(default), ..self }
    }

    /// The same with another scope than [`Scope::Cluster`].
    #[must_use]
    pub const fn scope(self, scope: Scope) -> Setting {
        Setting { scope, ..self }
    }

    /// The same for a setting that describes one machine, such as a path or the size of a cache.
    #[must_use]
    pub const fn of_machine(self) -> Setting {
        self.scope(Scope::Node).may_differ()
    }

    /// The same with its names in the protocols.
    #[must_use]
    pub const fn aliases(self, aliases: &'static [Alias]) -> Setting {
        Setting { aliases, ..self }
    }

    /// The same for a setting in which nodes may differ.
    #[must_use]
    pub const fn may_differ(self) -> Setting {
        Setting { may_differ: true, ..self }
    }

    /// The same for a setting whose value may hold a secret.
    #[must_use]
    pub const fn secret(self) -> Setting {
        Setting { is_secret: true, ..self }
    }
}
