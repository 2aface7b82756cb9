//! Typed values, stored as JSON.

use super::{Client, Created};
use crate::error::Error;
use client_core::CreateMode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zk_types::{Acl, Stat};

/// A value that a node holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Value<T> {
    /// The value.
    pub value: T,
    /// The node's Stat. Its version makes a later [`Client::set_value`] conditional.
    pub stat: Stat,
}

/// Why a value was not read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ValueError {
    /// The request failed.
    #[error(transparent)]
    Request(#[from] Error),
    /// The value could not be converted to or from JSON.
    #[error("cannot convert the value of {path} to or from JSON: {source}")]
    Json {
        /// The node.
        path: String,
        /// The underlying error.
        source: serde_json::Error,
    },
}

impl Client {
    /// Reads a node that holds a value as JSON.
    ///
    /// # Errors
    /// See [`ValueError`].
    pub async fn get_value<T: DeserializeOwned>(&self, path: &str) -> Result<Value<T>, ValueError> {
        let node = self.get_data(path).await?;
        let value = serde_json::from_slice(&node.data).map_err(|source| json(path, source))?;
        let stat = node.stat;
        Ok(Value { value, stat })
    }

    /// Sets a node's data to a value as JSON; `version` as in [`Client::set_data`].
    ///
    /// # Errors
    /// See [`ValueError`].
    pub async fn set_value<T: Serialize + ?Sized>(
        &self,
        path: &str,
        value: &T,
        version: Option<i32>,
    ) -> Result<Stat, ValueError> {
        let data = serde_json::to_vec(value).map_err(|source| json(path, source))?;
        Ok(self.set_data(path, &data, version).await?)
    }

    /// Creates a node that holds a value as JSON.
    ///
    /// # Errors
    /// See [`ValueError`].
    pub async fn create_value<T: Serialize + ?Sized>(
        &self,
        path: &str,
        value: &T,
        mode: CreateMode,
        acl: &[Acl],
    ) -> Result<Created, ValueError> {
        let data = serde_json::to_vec(value).map_err(|source| json(path, source))?;
        Ok(self.create(path, &data, mode, acl).await?)
    }
}

fn json(path: &str, source: serde_json::Error) -> ValueError {
    crate::runtime::checkpoint();
    let path = path.to_owned();
    ValueError::Json { path, source }
}
