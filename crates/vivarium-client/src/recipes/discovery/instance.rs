//! An instance of a service, in the JSON form of Curator's `ServiceInstance`.

use crate::recipes::token;
use crate::runtime;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::time::UNIX_EPOCH;

/// An instance of a service. When it is read, unknown fields are ignored, and missing ones get
/// Curator's defaults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Instance<P = Value> {
    /// The name of the service.
    #[serde(default)]
    pub name: String,
    /// A name that is unique among the instances of the service.
    #[serde(default)]
    pub id: String,
    /// A host name or an IP address.
    #[serde(default)]
    pub address: Option<String>,
    /// Its port. A number that is no port, such as -1, is read as `None`.
    #[serde(default, deserialize_with = "port")]
    pub port: Option<u16>,
    /// Its port for TLS, read in the same way.
    #[serde(default, deserialize_with = "port")]
    pub ssl_port: Option<u16>,
    /// Application data. Java programs can read an object only if it has an `@class` member. They
    /// write a list or a `Long` as an array of the class's name and the value.
    #[serde(default = "nothing")]
    pub payload: Option<P>,
    /// When it was registered, in milliseconds since 1970.
    #[serde(default, rename = "registrationTimeUTC")]
    pub registration_time: i64,
    /// `DYNAMIC` for an instance whose node disappears with the program.
    #[serde(default = "dynamic", deserialize_with = "service_type")]
    pub service_type: String,
    /// Curator's URI template for the instance.
    #[serde(default)]
    pub uri_spec: Option<Value>,
    /// Whether the instance takes requests.
    #[serde(default = "enabled")]
    pub enabled: bool,
}

impl Instance {
    /// An instance with a random ID, and the current time as its registration time.
    pub fn new(name: &str, address: &str, port: u16) -> Instance {
        Instance {
            name: name.to_owned(),
            id: token(),
            address: Some(address.to_owned()),
            port: Some(port),
            ssl_port: None,
            payload: None,
            registration_time: wall_ms(),
            service_type: dynamic(),
            uri_spec: None,
            enabled: true,
        }
    }

    /// The same instance with a payload.
    #[must_use]
    pub fn with_payload<P>(self, payload: P) -> Instance<P> {
        Instance {
            name: self.name,
            id: self.id,
            address: self.address,
            port: self.port,
            ssl_port: self.ssl_port,
            payload: Some(payload),
            registration_time: self.registration_time,
            service_type: self.service_type,
            uri_spec: self.uri_spec,
            enabled: self.enabled,
        }
    }
}

impl<P> Instance<P> {
    pub(super) fn renamed(&self, name: &str, id: &str) -> Instance<&P> {
        Instance {
            name: name.to_owned(),
            id: id.to_owned(),
            address: self.address.clone(),
            port: self.port,
            ssl_port: self.ssl_port,
            payload: self.payload.as_ref(),
            registration_time: self.registration_time,
            service_type: self.service_type.clone(),
            uri_spec: self.uri_spec.clone(),
            enabled: self.enabled,
        }
    }
}

fn nothing<P>() -> Option<P> {
    None
}

fn wall_ms() -> i64 {
    let since_1970 = runtime::system_time().duration_since(UNIX_EPOCH);
    let millis = since_1970.unwrap_or_default().as_millis();
    i64::try_from(millis).unwrap_or(i64::MAX)
}

fn dynamic() -> String {
    "DYNAMIC".to_owned()
}

fn enabled() -> bool {
    true
}

/// Curator's ports are any `Integer`. Druid, for one, registers -1 for a port that it lacks.
fn port<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u16>, D::Error> {
    if !from.is_human_readable() {
        return Option::deserialize(from);
    }
    Ok(Option::<i64>::deserialize(from)?.and_then(|port| port.try_into().ok()))
}

/// Curator writes null if the type was set to that.
fn service_type<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    if !from.is_human_readable() {
        return String::deserialize(from);
    }
    Ok(Option::deserialize(from)?.unwrap_or_else(dynamic))
}
