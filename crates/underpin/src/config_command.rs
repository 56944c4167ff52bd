//! `underpin config`: reads a configuration over, and says what holds and why.

use crate::cli::Done;
use crate::config::{Config, Loaded, Problem, Sources};
use crate::report::{Failed, put, say};
use std::path::PathBuf;

/// Validate a node's configuration, or show its effective values
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Report every error in the configuration
    Check(From),
    /// Print the effective value of every setting
    Show {
        #[command(flatten)]
        from: From,
        /// Show where each value comes from
        #[arg(long)]
        origin: bool,
    },
}

/// Which configuration.
#[derive(Clone, Debug, clap::Args)]
pub struct From {
    /// The configuration file
    #[arg(long, value_name = "FILE", default_value = "underpin.toml")]
    pub config: PathBuf,
    /// Override a setting of the file and the environment (may be repeated)
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
}

impl From {
    /// Its settings, each valid by itself.
    pub fn load(&self) -> Result<Loaded, Failed> {
        Loaded::read(&Sources::of_process(&self.config, &self.set)).map_err(wrong)
    }

    /// The whole, valid together.
    pub fn config(&self) -> Result<Config, Failed> {
        self.load()?.config().map_err(wrong)
    }
}

fn wrong(problems: Vec<Problem>) -> Failed {
    Failed::config(&problems)
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Check(from) => {
            let config = from.config()?;
            let problems = file_problems(&config);
            if !problems.is_empty() {
                return Err(wrong(problems));
            }
            for warning in config.warnings().into_iter().chain(login_warning(&config)) {
                say(&format!("warning: {warning}"));
            }
            put(&format!("{} is fine", from.config.display()))
        }
        Verb::Show { from, origin } => show(&from.load()?, *origin),
    }
}

/// Opens the files that a server opens when it starts, and returns what would stop it.
fn file_problems(config: &Config) -> Vec<Problem> {
    let tls = config.tls.as_ref().map(|tls| ("tls", &tls.files));
    let peer_tls = config.peer_tls.as_ref().map(|tls| ("peer_tls", &tls.files));
    let mut problems = Vec::new();
    for (section, files) in tls.into_iter().chain(peer_tls) {
        if let Err(why) = files.acceptors() {
            let problem = Problem::new(format!("the files in [{section}] cannot be used: {why}"));
            problems
                .push(problem.help("correct the path; `underpin cert create` makes such files"));
        }
    }
    let folder = config.audit.as_ref().and_then(|file| file.parent());
    if let Some(folder) = folder.filter(|it| !it.as_os_str().is_empty() && !it.is_dir()) {
        let what = format!("`audit.file` is in {}, which does not exist", folder.display());
        problems.push(Problem::new(what).help("create the directory, or correct the path"));
    }
    problems
}

/// Users are stored in the cluster, so a configuration file cannot show whether there are any.
fn login_warning(config: &Config) -> Option<String> {
    (config.login_required && config.password.is_none()).then(|| {
        "`auth.login` is \"required\" and no `auth.password` is set, so only users that the cluster \
         already has can log in. On a new cluster, set `auth.password` until you have created a \
         user with `underpin user set`"
            .to_owned()
    })
}

fn show(loaded: &Loaded, origin: bool) -> Done {
    let mut section = "";
    for (setting, value) in loaded.settings() {
        if setting.section != section {
            put(&format!("{}[{}]", if section.is_empty() { "" } else { "\n" }, setting.section))?;
            section = setting.section;
        }
        match value {
            None => put(&format!("# {} is not set", setting.key))?,
            Some((value, from)) => {
                let line = format!("{} = {value}", setting.key);
                put(&if origin { format!("{line:50} # {from}") } else { line })?;
            }
        }
    }
    Ok(())
}
