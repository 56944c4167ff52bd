//! The link for the log entries of topics, which small writes would otherwise wait behind.
//!
//! It is dialed when it is first needed, and ends with the peer's normal link. Whenever it is not up,
//! its messages take the normal link: so they do through a tunnel.

use super::Link;
use crate::driver::{Core, Shared};
use base::NodeId;
use std::rc::Rc;
use tokio::net::TcpStream;
use wire::peer::LinkKind;

/// Ends the connection when bytes have gone unacknowledged for a second. No heartbeat shows that it
/// has gone silent, and a false alarm only moves its messages to the normal link for a moment.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub(super) fn give_up_early(stream: &TcpStream) -> std::io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::net::sockopt::set_tcp_user_timeout(stream, 1_000)?;
    Ok(())
}

impl Shared {
    /// The link that takes a topic's entries to a peer now.
    pub(super) fn link_for_topics(self: &Rc<Self>, core: &mut Core, peer: NodeId) -> LinkKind {
        if let Some(link) = core.links.get(&(peer, LinkKind::Topics)) {
            return if link.is_up() { LinkKind::Topics } else { LinkKind::Normal };
        }
        let allows = |normal: &&Rc<Link>| normal.is_up() && normal.via.get().is_none();
        if let Some(normal) = core.links.get(&(peer, LinkKind::Normal)).filter(allows) {
            let link = self.dial(normal.sibling(LinkKind::Topics));
            core.links.insert((peer, LinkKind::Topics), link);
        }
        LinkKind::Normal
    }

    pub(super) fn end_link_for_topics(&self, core: &mut Core, peer: NodeId) {
        if let Some(link) = core.links.remove(&(peer, LinkKind::Topics)) {
            link.stop();
            self.down(core, &link);
        }
    }
}
