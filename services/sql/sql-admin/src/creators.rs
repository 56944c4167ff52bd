//! The privileges that a routine's creator gets.
//!
//! Only administrators can change users, so the creator's EXECUTE and ALTER ROUTINE are no rules of
//! its user. They are a mark on the routine, which is shown like a grant. A REVOKE changes the mark,
//! and it ends with the routine.

use kit::Action;
use sql_engine::access::{ALTER_ROUTINE, EXECUTE, routine_resource};
use sql_engine::catalog::programs::{Detail, StoredProgram};
use sql_engine::catalog::stored::Record;
use sql_engine::catalog::{Catalog, Edit};
use sql_engine::engine::Engine;
use sql_engine::users::{ANY_HOST, Account, Directory};
use sql_store::Isolation;
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};

const ACTIONS: [Action; 2] = [EXECUTE, ALTER_ROUTINE];

/// For each user, the rules that stand for its privileges as a creator.
pub struct Creators(BTreeMap<String, BTreeSet<String>>);

impl Creators {
    pub fn read(catalog: &Catalog, directory: &Directory) -> Creators {
        let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for program in catalog.programs.iter() {
            for action in &ACTIONS {
                let Some(owner) = program.owner(action) else { continue };
                let found = directory.find(&owner.user, &owner.host);
                if let Some(account) = found.or_else(|| directory.find(&owner.user, ANY_HOST)) {
                    all.entry(account.user.name.clone()).or_default().insert(rule(action, program));
                }
            }
        }
        Creators(all)
    }

    pub fn rules(&self, account: &Account) -> BTreeSet<String> {
        self.0.get(&account.user.name).cloned().unwrap_or_default()
    }

    /// The same together with the account's own rules. An administrator needs none.
    pub fn with_grants(&self, account: &Account) -> Vec<String> {
        let created = self.rules(account).into_iter().filter(|_| !account.user.administrator);
        account.user.grants.iter().cloned().chain(created).collect()
    }
}

/// Ends the creators' privileges that these rules stand for.
pub async fn disown(engine: &Engine, rules: &BTreeSet<String>) -> Result<()> {
    if rules.is_empty() {
        return Ok(());
    }
    let txn = engine.store.begin(Isolation::ReadCommitted);
    let mut edit = Edit::begin(&engine.store, &engine.catalog, &txn).await?;
    for stored in Vec::from_iter(edit.catalog().programs.iter().cloned()) {
        let ends = |action: &Action| rules.contains(&rule(action, &stored));
        if !ACTIONS.iter().any(ends) {
            continue;
        }
        let kept = ACTIONS.iter().find(|it| stored.owner(it).is_some() && !ends(it));
        let mut program = StoredProgram::clone(&stored);
        if let Detail::Routine(routine) = &mut program.detail {
            routine.needs_grants = true;
            routine.kept_action = kept.map(|it| it.name.to_owned());
        }
        edit.put(Record::Program(program))?;
    }
    edit.commit().await
}

fn rule(action: &Action, program: &StoredProgram) -> String {
    let name = &program.name;
    let routine = routine_resource(program.kind().name(), &name.database, &name.name);
    format!("sql:{}:{routine}", action.name)
}
