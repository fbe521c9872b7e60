//! The name of this device in a fleet or a closed mesh, and the names of owners.

use pocketmesh_types::limits::FLEET_NAME_BYTES_MAX;
use pocketmesh_wire::fleet::{is_in_names, is_name};

/// The name of this computer in its network.
const HOST_NAME: &str = "/proc/sys/kernel/hostname";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the name of {0} has 1 to {FLEET_NAME_BYTES_MAX} letters, digits, `-`, `_` or `.`, and no space"
)]
pub struct NameError(&'static str);

/// The name that the owner has given, or else that of this computer.
pub fn device_name(given: Option<String>) -> Result<String, NameError> {
    checked(given.unwrap_or_else(host_name), "a device")
}

pub fn owner_name(given: String) -> Result<String, NameError> {
    checked(given, "an owner")
}

/// `Zoë` becomes `Zoe`. So every member can type each name, and no two names look alike.
pub fn in_ascii(name: &str) -> String {
    let spelt = name
        .chars()
        .map(|letter| match deunicode::deunicode_char(letter) {
            Some(ascii) if !letter.is_ascii() => ascii.replace([' ', '\''], ""),
            _ => letter.into(),
        });
    spelt.collect()
}

fn checked(name: String, of: &'static str) -> Result<String, NameError> {
    let name = in_ascii(&name);
    is_name(&name).then_some(name).ok_or(NameError(of))
}

fn host_name() -> String {
    let host = std::fs::read_to_string(HOST_NAME).unwrap_or_default();
    let letters = host.trim().chars().take(FLEET_NAME_BYTES_MAX);
    let name: String = letters
        .map(|letter| if is_in_names(letter) { letter } else { '-' })
        .collect();
    if name.is_empty() {
        "device".into()
    } else {
        name
    }
}
