//! A GSSAPI security context between a client and a service.
//!
//! Source: RFC 2744 §5.1 and §5.19.
#![allow(
    unsafe_code,
    reason = "a C library that is found at run time can be called in no other way"
)]

use crate::KerberosError;
use crate::library::{Buffer, Credentials, Functions, Handle, KERBEROS, Name, Oid};
use std::ptr::{null, null_mut};
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Context {
    credentials: Arc<Credentials>,
    handle: Handle,
}

// SAFETY: a context is not tied to a thread, and only one thread uses it at a time.
unsafe impl Send for Context {}

impl Context {
    pub(crate) fn new(credentials: Arc<Credentials>) -> Context {
        Context {
            credentials,
            handle: null_mut(),
        }
    }

    fn functions(&self) -> &Functions {
        self.credentials.functions()
    }

    /// Processes the service's token (empty on the first call). Returns the reply token and whether the context is
    /// established. The first reply carries the ticket, for which the library may contact the KDC.
    pub(crate) fn initiate(
        &mut self,
        service: &str,
        token: &[u8],
    ) -> Result<(Vec<u8>, bool), KerberosError> {
        let functions = Arc::clone(self.credentials.functions());
        let service_name = Name::parse(&functions, service)?;
        let (mut minor, mut answer) = (0, Buffer::empty());
        let (token, kerberos) = (Buffer::of(token), Oid::of(KERBEROS));
        // SAFETY: all pointers are to live values of the declared types, or null where that is allowed.
        let status = unsafe {
            (functions.gss_init_sec_context)(
                &mut minor,
                self.credentials.handle(),
                &mut self.handle,
                service_name.handle,
                &kerberos,
                INTEGRITY,
                0,
                null(),
                &token,
                null_mut(),
                &mut answer,
                null_mut(),
                null_mut(),
            )
        };
        let answer = functions.take_buffer(answer);
        let status =
            functions.check(&format!("cannot get a ticket for {service}"), status, minor)?;
        Ok((answer, status & CONTINUES == 0))
    }

    /// Processes the client's token. Returns the reply token, and the client's principal once it is authenticated.
    pub(crate) fn accept(
        &mut self,
        token: &[u8],
    ) -> Result<(Vec<u8>, Option<String>), KerberosError> {
        let functions = Arc::clone(self.credentials.functions());
        let (mut minor, mut answer) = (0, Buffer::empty());
        let token = Buffer::of(token);
        let mut client = Name::empty(&functions);
        // SAFETY: all pointers are to live values of the declared types, or null where that is allowed.
        let status = unsafe {
            (functions.gss_accept_sec_context)(
                &mut minor,
                &mut self.handle,
                self.credentials.handle(),
                &token,
                null(),
                &mut client.handle,
                null_mut(),
                &mut answer,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        };
        let answer = functions.take_buffer(answer);
        let status = functions.check("the ticket was rejected", status, minor)?;
        if status & CONTINUES != 0 {
            return Ok((answer, None));
        }
        Ok((answer, Some(client.text()?)))
    }

    /// Signs bytes for the other side.
    pub(crate) fn wrap(&mut self, bytes: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let (mut minor, mut wrapped, bytes) = (0, Buffer::empty(), Buffer::of(bytes));
        // SAFETY: all pointers are to live values of the declared types, or null where that is allowed.
        let status = unsafe {
            (self.functions().gss_wrap)(
                &mut minor,
                self.handle,
                0,
                0,
                &bytes,
                null_mut(),
                &mut wrapped,
            )
        };
        let wrapped = self.functions().take_buffer(wrapped);
        self.functions()
            .check("cannot sign the SASL message", status, minor)?;
        Ok(wrapped)
    }

    /// Verifies a signed message and returns its content.
    pub(crate) fn unwrap(&mut self, bytes: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let (mut minor, mut clear, bytes) = (0, Buffer::empty(), Buffer::of(bytes));
        // SAFETY: all pointers are to live values of the declared types, or null where that is allowed.
        let status = unsafe {
            (self.functions().gss_unwrap)(
                &mut minor,
                self.handle,
                &bytes,
                &mut clear,
                null_mut(),
                null_mut(),
            )
        };
        let clear = self.functions().take_buffer(clear);
        self.functions()
            .check("cannot verify the SASL message", status, minor)?;
        Ok(clear)
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        let (mut minor, functions) = (0, self.credentials.functions());
        // SAFETY: the handle is null or from the library, and is not used again.
        unsafe {
            (functions.gss_delete_sec_context)(&mut minor, &mut self.handle, null_mut());
        }
    }
}

/// `GSS_S_CONTINUE_NEEDED`.
const CONTINUES: u32 = 1;
/// `GSS_C_INTEG_FLAG`. Like Java's learner, a client does not request mutual authentication: the service signs its
/// offer of security layers, which already requires the key in the ticket.
const INTEGRITY: u32 = 32;
