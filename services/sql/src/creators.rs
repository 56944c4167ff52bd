//! The privileges that a routine's creator gets.
//!
//! Only administrators can change users, so the creator's EXECUTE and ALTER ROUTINE are no rules of
//! its user. They are a mark on the routine, which is shown like a grant. A REVOKE clears the mark,
//! and makes a rule of the privilege that it leaves.

use crate::access::{ALTER_ROUTINE, EXECUTE, routine_resource};
use crate::catalog::programs::{Detail, StoredProgram};
use crate::catalog::stored::Record;
use crate::catalog::{Catalog, Edit};
use crate::engine::Engine;
use crate::users::{ANY_HOST, Account, Directory};
use sql_store::Isolation;
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};

/// The resources of the routines on which each user has a creator's privileges.
pub struct Creators(BTreeMap<String, BTreeSet<String>>);

impl Creators {
    pub fn read(catalog: &Catalog, directory: &Directory) -> Creators {
        let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for program in catalog.programs.iter() {
            let Some(owner) = program.owner() else { continue };
            let found = directory.find(&owner.user, &owner.host);
            if let Some(account) = found.or_else(|| directory.find(&owner.user, ANY_HOST)) {
                all.entry(account.user.name.clone()).or_default().insert(resource(program));
            }
        }
        Creators(all)
    }

    pub fn routines(&self, account: &Account) -> BTreeSet<String> {
        self.0.get(&account.user.name).cloned().unwrap_or_default()
    }

    /// The rules of an account, and those that stand for its privileges as a creator.
    pub fn with_grants(&self, account: &Account) -> Vec<String> {
        let own = self.0.get(&account.user.name).filter(|_| !account.user.administrator);
        let own = own.into_iter().flatten().flat_map(|routine| rules(routine));
        account.user.grants.iter().cloned().chain(own).collect()
    }
}

/// The rules for what a creator may do with a routine.
pub fn rules(routine: &str) -> [String; 2] {
    [EXECUTE, ALTER_ROUTINE].map(|action| format!("sql:{}:{routine}", action.name))
}

/// Ends the creator's privileges on the routines with these resources.
pub async fn disown(engine: &Engine, routines: &BTreeSet<String>) -> Result<()> {
    if routines.is_empty() {
        return Ok(());
    }
    let txn = engine.store.begin(Isolation::ReadCommitted);
    let mut edit = Edit::begin(&engine.store, &engine.catalog, &txn).await?;
    let named = edit.catalog().programs.iter().filter(|it| routines.contains(&resource(it)));
    for mut program in Vec::from_iter(named.map(|it| StoredProgram::clone(it))) {
        if let Detail::Routine(routine) = &mut program.detail {
            routine.needs_grants = true;
        }
        edit.put(Record::Program(program))?;
    }
    edit.commit().await
}

fn resource(program: &StoredProgram) -> String {
    routine_resource(program.kind().name(), &program.name.database, &program.name.name)
}
