//! The IP addresses of machines: machine 0 is `10.0.0.1`, and so on.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const FIRST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

pub(crate) const CLIENT_PORT: u16 = 2181;

pub(crate) fn ip(machine: usize) -> IpAddr {
    let offset = u32::try_from(machine).expect("there are few machines");
    Ipv4Addr::from_bits(FIRST.to_bits() + offset).into()
}

pub(crate) fn client_address(server: usize) -> SocketAddr {
    SocketAddr::new(ip(server), CLIENT_PORT)
}
