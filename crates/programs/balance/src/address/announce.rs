//! Gratuitous ARP: telling a network, unasked, that an address has moved here (RFC 5227, 3).

use rustix::net::{AddressFamily, SendFlags, SocketAddrAny, SocketType, netdevice, sendto, socket};
use std::io::{Error, Result};
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

/// What ARP is called in an Ethernet frame.
const ARP: u16 = 0x0806;

/// A network interface to speak at.
#[derive(Debug)]
pub struct ArpSocket {
    socket: OwnedFd,
    interface: u32,
    card: [u8; 6],
}

impl ArpSocket {
    /// One at `interface`, whose network card has the address `card`. It needs `CAP_NET_RAW`.
    pub fn new(interface: &str, card: &str) -> Result<ArpSocket> {
        let mut bytes = [0; 6];
        for (byte, digits) in bytes.iter_mut().zip(card.split(':')) {
            *byte = u8::from_str_radix(digits, 16).map_err(Error::other)?;
        }
        let socket = socket(AddressFamily::PACKET, SocketType::DGRAM, None)?;
        let interface = netdevice::name_to_index(&socket, interface)?;
        Ok(ArpSocket { socket, interface, card: bytes })
    }

    /// Tells everybody that `address` is here.
    pub fn announce(&self, address: Ipv4Addr) -> Result<()> {
        let to = link_address(self.interface);
        let said = message(address, self.card);
        sendto(&self.socket, &said, SendFlags::empty(), &to)?;
        Ok(())
    }
}

/// A request for the address by the address itself, which everybody notes and nobody answers.
fn message(address: Ipv4Addr, card: [u8; 6]) -> [u8; 28] {
    let mut said = [0; 28];
    // Ethernet, IPv4, with addresses of six and of four bytes; a request.
    said[..8].copy_from_slice(&[0, 1, 8, 0, 6, 4, 0, 1]);
    said[8..14].copy_from_slice(&card);
    said[14..18].copy_from_slice(&address.octets());
    said[24..].copy_from_slice(&address.octets());
    said
}

/// Everybody at an interface: the kernel's `sockaddr_ll`.
#[allow(unsafe_code)]
fn link_address(interface: u32) -> SocketAddrAny {
    let mut bytes = [0_u8; 20];
    bytes[..2].copy_from_slice(&AddressFamily::PACKET.as_raw().to_ne_bytes());
    bytes[2..4].copy_from_slice(&ARP.to_be_bytes());
    bytes[4..8].copy_from_slice(&interface.to_ne_bytes());
    // The hardware's kind and the packet's are the kernel's to say; then six bytes of broadcast.
    bytes[11] = 6;
    bytes[12..18].fill(0xff);
    // SAFETY: `bytes` is initialized and as long as said; it is read byte by byte, so it needs no
    // alignment, and laid out as packet(7) shows.
    unsafe { SocketAddrAny::read(bytes.as_ptr().cast(), bytes.len() as u32) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_reads_the_address_as_it_was_meant() {
        let address = link_address(7);
        assert_eq!(address.address_family(), AddressFamily::PACKET);
        assert_eq!(address.addr_len(), 20);
    }

    #[test]
    fn an_announcement_asks_for_itself() {
        let said = message(Ipv4Addr::new(10, 0, 0, 100), [2, 0, 0, 0, 0, 1]);
        assert_eq!(said[14..18], said[24..28]);
        assert_eq!(said[8..14], [2, 0, 0, 0, 0, 1]);
    }
}
