//! `underpin config`: checks and shows a node's configuration. `stored` has the verbs for the
//! settings of a running cluster.

pub mod stored;

use crate::cli::Done;
use crate::config::{Config, Loaded, Problem, Sources, changed_defaults, conflicts};
use crate::report::{Failed, put, say};
use std::path::{Path, PathBuf};

/// Show and change the cluster's settings, or check a node's configuration
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Show the settings of a running cluster, and where each value comes from
    ///
    /// A node uses the first of these: its flag --set, the value that the cluster stores, its
    /// environment, its file and the default.
    Get(stored::Get),
    /// Store a setting in the cluster
    ///
    /// All nodes use it at once, in place of what their files say.
    Set(stored::Set),
    /// Remove stored settings, so that the nodes' files or the defaults apply again
    Reset(stored::Reset),
    /// Report every error in the configuration
    Check(Files),
    /// Print every value of a node's configuration, without the cluster's stored ones
    Show {
        #[command(flatten)]
        files: Files,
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
    /// The whole, valid together.
    pub fn config(&self) -> Result<Config, Failed> {
        self.loaded()?.config().map_err(wrong)
    }

    /// The single settings with their origins.
    pub fn loaded(&self) -> Result<Loaded, Failed> {
        load(&self.config, &self.set)
    }
}

/// The configurations of the nodes of one process.
#[derive(Clone, Debug, clap::Args)]
pub struct Files {
    /// The configuration file; several, for nodes that share a process (may be repeated)
    #[arg(long, value_name = "FILE", default_value = "underpin.toml", num_args = 1..)]
    pub config: Vec<PathBuf>,
    /// Override a setting of every file, the environment and the cluster (may be repeated)
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
}

impl Files {
    /// Each node's configuration, in the order of the files. They are also valid together.
    pub fn configs(&self) -> Result<Vec<Config>, Failed> {
        let mut nodes = Vec::new();
        for file in &self.config {
            nodes.push((file.as_path(), load(file, &self.set)?.config().map_err(wrong)?));
        }
        let problems = conflicts(&nodes);
        if !problems.is_empty() {
            return Err(wrong(problems));
        }
        Ok(nodes.into_iter().map(|(_, config)| config).collect())
    }
}

/// The settings of a file, each valid by itself.
fn load(file: &Path, flags: &[String]) -> Result<Loaded, Failed> {
    Loaded::read(&Sources::of_process(file, flags)).map_err(wrong)
}

fn wrong(problems: Vec<Problem>) -> Failed {
    Failed::config(&problems)
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Get(args) => stored::get(args),
        Verb::Set(args) => stored::set(args),
        Verb::Reset(args) => stored::reset(args),
        Verb::Check(files) => {
            let configs = files.configs()?;
            let mut nodes = files.config.iter().zip(&configs);
            nodes.try_for_each(|(file, config)| check(file, &load(file, &files.set)?, config))
        }
        Verb::Show { files, origin } => {
            for (at, file) in files.config.iter().enumerate() {
                let mut loaded = load(file, &files.set)?;
                loaded.derive_sizes(files.config.len() as u64);
                if files.config.len() > 1 {
                    put(&format!("{}# {}", if at == 0 { "" } else { "\n" }, file.display()))?;
                }
                show(&loaded, *origin)?;
            }
            Ok(())
        }
    }
}

fn check(file: &Path, loaded: &Loaded, config: &Config) -> Done {
    let problems = file_problems(config);
    if !problems.is_empty() {
        return Err(wrong(problems));
    }
    let warnings = config.warnings().into_iter().chain(login_warning(config));
    for warning in warnings.chain(changed_defaults(loaded, config)) {
        say(&format!("warning: {warning}"));
    }
    put(&format!("{} is fine", file.display()))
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
    let folder = config.audit.as_ref().and_then(|audit| audit.path.parent());
    // The data directory is made later.
    let folder = folder.filter(|folder| *folder != config.data);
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
