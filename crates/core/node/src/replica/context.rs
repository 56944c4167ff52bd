//! What the writer, the applier and the reader of a replica all work on.

use super::data::Data;
use super::member::Member;
use super::waiters::Inbox;
use crate::core::Core;
use crate::machine::{self, Driver};

pub(super) struct Context<'a> {
    pub core: &'a mut Core,
    pub member: &'a mut Member,
    pub data: &'a mut Data,
    pub inbox: &'a mut Inbox,
    pub driver: &'a mut Driver,
}

impl Context<'_> {
    /// Calls the driver of the shard's kind.
    pub fn with_driver<T>(
        &mut self,
        call: impl FnOnce(&mut Driver, &mut machine::Context) -> T,
    ) -> T {
        let (state, owner, leads) = (&self.data.machine, self.data.owner(), self.member.leads());
        call(self.driver, &mut machine::Context { core: self.core, state, owner, leads })
    }
}
