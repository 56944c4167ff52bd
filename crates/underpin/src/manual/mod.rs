//! `underpin manual`: manual pages and reference pages, generated from the command line's grammar
//! and the table of settings.

mod commands;
mod settings;

use crate::cli::Done;
use crate::grammar::grammar;
use crate::report::{Failed, put};
use std::path::PathBuf;

/// Write the manual pages into a directory, or print a reference page in Markdown
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Args {
    /// The directory for the manual pages
    dir: Option<PathBuf>,
    /// The reference page to print
    #[arg(long, value_name = "PAGE")]
    markdown: Option<Page>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Page {
    Commands,
    Settings,
}

/// Runs the command.
pub fn run(args: &Args) -> Done {
    match (&args.dir, args.markdown) {
        (Some(dir), _) => clap_mangen::generate_to(grammar(), dir)
            .map_err(|error| Failed::file("write into", dir, &error)),
        (None, Some(Page::Commands)) => put(&commands::markdown(grammar())),
        (None, Some(Page::Settings)) => put(&settings::markdown()),
        (None, None) => unreachable!("clap requires one of the two"),
    }
}

/// Text for a cell of a Markdown table.
fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}
