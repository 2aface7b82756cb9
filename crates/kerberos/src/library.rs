//! Safe wrappers around the system's GSSAPI library, which is loaded at run time.
//!
//! Source: RFC 2744; `gssapi.h`, `gssapi_ext.h` and `krb5.h` of MIT Kerberos.
#![allow(unsafe_code, reason = "calls a dynamically loaded C library")]

use crate::KerberosError;
use libloading::Library;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::fmt;
use std::ptr::{null, null_mut};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// An opaque handle to a name, a credential, a context or a ticket cache.
pub(crate) type Handle = *mut c_void;

#[repr(C)]
pub(crate) struct Buffer {
    length: usize,
    value: *mut c_void,
}

#[repr(C)]
pub(crate) struct Oid {
    length: u32,
    elements: *const c_void,
}

#[repr(C)]
pub(crate) struct OidSet {
    count: usize,
    elements: *const Oid,
}

#[repr(C)]
pub(crate) struct KeyValue {
    key: *const c_char,
    value: *const c_char,
}

#[repr(C)]
pub(crate) struct KeyValueSet {
    count: u32,
    elements: *const KeyValue,
}

/// Declares a struct of function pointers, and a constructor that looks the functions up.
macro_rules! gssapi {
    ($($name:ident: fn($($argument:ty),*) $(-> $result:ty)?,)*) => {
        pub(crate) struct GssApi {
            $(pub(crate) $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            /// Keeps the function pointers valid.
            _library: Library,
        }

        impl GssApi {
            fn of(library: Library) -> Result<GssApi, libloading::Error> {
                $(
                    // SAFETY: the library's header declares the function with this type.
                    let $name = unsafe { *library.get(concat!(stringify!($name), "\0").as_bytes())? };
                )*
                Ok(GssApi { $($name,)* _library: library })
            }
        }
    };
}

gssapi! {
    gss_import_name: fn(*mut u32, *const Buffer, *const Oid, *mut Handle) -> u32,
    gss_display_name: fn(*mut u32, Handle, *mut Buffer, *mut *const Oid) -> u32,
    gss_release_name: fn(*mut u32, *mut Handle) -> u32,
    gss_acquire_cred_from: fn(
        *mut u32, Handle, u32, *const OidSet, c_int, *const KeyValueSet, *mut Handle, *mut Handle, *mut u32
    ) -> u32,
    gss_release_cred: fn(*mut u32, *mut Handle) -> u32,
    gss_init_sec_context: fn(
        *mut u32, Handle, *mut Handle, Handle, *const Oid, u32, u32, *const c_void, *const Buffer, *mut *const Oid,
        *mut Buffer, *mut u32, *mut u32
    ) -> u32,
    gss_accept_sec_context: fn(
        *mut u32, *mut Handle, Handle, *const Buffer, *const c_void, *mut Handle, *mut *const Oid,
        *mut Buffer, *mut u32, *mut u32, *mut Handle
    ) -> u32,
    gss_delete_sec_context: fn(*mut u32, *mut Handle, *mut Buffer) -> u32,
    gss_wrap: fn(*mut u32, Handle, c_int, u32, *const Buffer, *mut c_int, *mut Buffer) -> u32,
    gss_unwrap: fn(*mut u32, Handle, *const Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32,
    gss_display_status: fn(*mut u32, u32, c_int, *const Oid, *mut u32, *mut Buffer) -> u32,
    gss_release_buffer: fn(*mut u32, *mut Buffer) -> u32,
    // These are in `libkrb5`, which the library links to. GSSAPI cannot destroy a ticket cache.
    krb5_init_context: fn(*mut Handle) -> i32,
    krb5_free_context: fn(Handle),
    krb5_cc_resolve: fn(Handle, *const c_char, *mut Handle) -> i32,
    krb5_cc_destroy: fn(Handle, Handle) -> i32,
}

impl GssApi {
    pub(crate) fn load() -> Result<GssApi, KerberosError> {
        let mut first = None;
        for name in LIBRARIES {
            // SAFETY: loading a library runs its initialisers; those of Kerberos have no
            // conditions.
            match unsafe { Library::new(name) }.and_then(GssApi::of) {
                Ok(gssapi) => return Ok(gssapi),
                Err(error) => first = first.or(Some(error)),
            }
        }
        let why = first.map_or_default(|error| error.to_string());
        Err(KerberosError(format!(
            "cannot load the MIT Kerberos library ({why}); install libgssapi-krb5-2 or krb5-libs \
             (Kerberos needs Linux, and Heimdal is not supported)"
        )))
    }

    /// Converts a failed status to an error with the library's message.
    pub(crate) fn check(
        &self,
        error_context: &str,
        status: u32,
        minor: u32,
    ) -> Result<u32, KerberosError> {
        if status & ERROR_MASK == 0 {
            return Ok(status);
        }
        let (major, minor) = (self.text(status, 1), self.text(minor, 2));
        Err(KerberosError(format!("{error_context}: {major}: {minor}")))
    }

    fn text(&self, status: u32, kind: c_int) -> String {
        let (mut minor, mut more, mut text) = (0, 0, Buffer::empty());
        // SAFETY: all pointers are to live values of the declared types, or null where that is
        // allowed.
        unsafe {
            (self.gss_display_status)(&mut minor, status, kind, null(), &mut more, &mut text);
        }
        String::from_utf8_lossy(&self.take_buffer(text)).into_owned()
    }

    /// Copies a buffer that the library allocated, and releases it.
    pub(crate) fn take_buffer(&self, mut buffer: Buffer) -> Vec<u8> {
        let mut bytes = Vec::new();
        if !buffer.value.is_null() {
            // SAFETY: the library filled as many bytes as it says.
            let filled = unsafe {
                std::slice::from_raw_parts(buffer.value.cast_const().cast::<u8>(), buffer.length)
            };
            bytes.extend_from_slice(filled);
        }
        let mut minor = 0;
        // SAFETY: the buffer is from the library, and is not used again.
        unsafe {
            (self.gss_release_buffer)(&mut minor, &mut buffer);
        }
        bytes
    }
}

impl Buffer {
    pub(crate) fn empty() -> Buffer {
        Buffer {
            length: 0,
            value: null_mut(),
        }
    }

    /// An input buffer, which the library does not modify. It must not outlive `bytes`.
    pub(crate) fn of(bytes: &[u8]) -> Buffer {
        Buffer {
            length: bytes.len(),
            value: bytes.as_ptr().cast_mut().cast(),
        }
    }
}

impl Oid {
    pub(crate) fn of(bytes: &'static [u8]) -> Oid {
        Oid {
            length: u32::try_from(bytes.len()).expect("it is short"),
            elements: bytes.as_ptr().cast(),
        }
    }
}

/// A handle to a server's keys or tickets.
#[derive(Debug)]
pub(crate) struct Credentials {
    gssapi: Arc<GssApi>,
    handle: Handle,
    /// The cache that holds the tickets, if nothing else uses it.
    own_cache: Option<MemoryCache>,
}

// SAFETY: a credential belongs to no thread, and the library locks it.
unsafe impl Send for Credentials {}
// SAFETY: as above.
unsafe impl Sync for Credentials {}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Usage {
    /// To present tickets.
    Initiate = 1,
    /// To accept tickets.
    Accept = 2,
}

impl Credentials {
    /// Acquires the credentials of `principal`, or of any principal. `store` has the key-value
    /// pairs for `gss_acquire_cred_from`; if it is empty, the system's defaults apply. Errors begin
    /// with `error_context`.
    pub(crate) fn acquire(
        gssapi: &Arc<GssApi>,
        usage: Usage,
        principal: Option<&str>,
        store: &[(&CStr, &CStr)],
        error_context: &str,
    ) -> Result<Credentials, KerberosError> {
        let name = match principal {
            Some(principal) => Name::parse(gssapi, principal)?,
            None => Name::empty(gssapi),
        };
        let elements = store.iter().map(|(key, value)| KeyValue {
            key: key.as_ptr(),
            value: value.as_ptr(),
        });
        let elements: Vec<KeyValue> = elements.collect();
        let store_set = KeyValueSet {
            count: u32::try_from(elements.len()).expect("it is short"),
            elements: elements.as_ptr(),
        };
        let kerberos = Oid::of(KERBEROS);
        let mechanisms = OidSet {
            count: 1,
            elements: &kerberos,
        };
        let (mut minor, mut handle) = (0, null_mut());
        // SAFETY: all pointers are to live values of the declared types, or null where that is
        // allowed.
        let status = unsafe {
            (gssapi.gss_acquire_cred_from)(
                &mut minor,
                name.handle,
                0,
                &mechanisms,
                usage as c_int,
                if store.is_empty() { null() } else { &store_set },
                &mut handle,
                null_mut(),
                null_mut(),
            )
        };
        gssapi.check(error_context, status, minor)?;
        Ok(Credentials {
            gssapi: Arc::clone(gssapi),
            handle,
            own_cache: None,
        })
    }

    /// Logs in at the KDC with a key from `keytab`, into a ticket cache of its own.
    pub(crate) fn log_in(
        gssapi: &Arc<GssApi>,
        principal: &str,
        keytab: &CStr,
    ) -> Result<Credentials, KerberosError> {
        let cache = MemoryCache::new(gssapi);
        let mut credentials = Credentials::acquire(
            gssapi,
            Usage::Initiate,
            Some(principal),
            &[(c"client_keytab", keytab), (c"ccache", &cache.name)],
            &format!("cannot get a ticket as {principal}"),
        )?;
        credentials.own_cache = Some(cache);
        Ok(credentials)
    }

    pub(crate) fn gssapi(&self) -> &Arc<GssApi> {
        &self.gssapi
    }

    pub(crate) fn handle(&self) -> Handle {
        self.handle
    }
}

impl Drop for Credentials {
    fn drop(&mut self) {
        let mut minor = 0;
        // SAFETY: the handle is from the library, and is not used again.
        unsafe {
            (self.gssapi.gss_release_cred)(&mut minor, &mut self.handle);
        }
        drop(self.own_cache.take());
    }
}

/// A ticket cache in memory. The library would keep it until the process ends, so dropping this
/// destroys it.
#[derive(Debug)]
struct MemoryCache {
    gssapi: Arc<GssApi>,
    name: CString,
}

impl MemoryCache {
    fn new(gssapi: &Arc<GssApi>) -> MemoryCache {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let name = format!("MEMORY:login-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        MemoryCache {
            gssapi: Arc::clone(gssapi),
            name: CString::new(name).expect("it has no NUL"),
        }
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        let (gssapi, mut context, mut cache) = (&self.gssapi, null_mut(), null_mut());
        // SAFETY: all pointers are to live values of the declared types. Each handle is used only
        // if the library has returned it, and not after its release.
        unsafe {
            if (gssapi.krb5_init_context)(&mut context) == 0 {
                if (gssapi.krb5_cc_resolve)(context, self.name.as_ptr(), &mut cache) == 0 {
                    (gssapi.krb5_cc_destroy)(context, cache);
                }
                (gssapi.krb5_free_context)(context);
            }
        }
    }
}

/// A handle to a principal's name; null means any principal.
pub(crate) struct Name<'f> {
    gssapi: &'f GssApi,
    pub(crate) handle: Handle,
}

impl<'f> Name<'f> {
    /// `GSS_C_NO_NAME`, which also serves as an output parameter.
    pub(crate) fn empty(gssapi: &'f GssApi) -> Name<'f> {
        let handle = null_mut();
        Name { gssapi, handle }
    }

    pub(crate) fn parse(gssapi: &'f GssApi, text: &str) -> Result<Name<'f>, KerberosError> {
        let mut name = Name::empty(gssapi);
        let (mut minor, buffer) = (0, Buffer::of(text.as_bytes()));
        let form = Oid::of(PRINCIPAL_NAME);
        // SAFETY: all pointers are to live values of the declared types.
        let status =
            unsafe { (gssapi.gss_import_name)(&mut minor, &buffer, &form, &mut name.handle) };
        gssapi.check(&format!("{text} is not a valid principal"), status, minor)?;
        Ok(name)
    }

    pub(crate) fn text(&self) -> Result<String, KerberosError> {
        let (mut minor, mut text, mut form) = (0, Buffer::empty(), null());
        // SAFETY: all pointers are to live values of the declared types, and the name is the
        // library's.
        let status = unsafe {
            (self.gssapi.gss_display_name)(&mut minor, self.handle, &mut text, &mut form)
        };
        let text = self.gssapi.take_buffer(text);
        self.gssapi
            .check("cannot read the client's principal", status, minor)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}

impl Drop for Name<'_> {
    fn drop(&mut self) {
        let mut minor = 0;
        // SAFETY: the handle is null or from the library, and is not used again.
        unsafe {
            (self.gssapi.gss_release_name)(&mut minor, &mut self.handle);
        }
    }
}

impl fmt::Debug for GssApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GssApi")
    }
}

/// MIT's library, and the name of other implementations. Heimdal 7.8 has that name but lacks
/// `gss_acquire_cred_from`.
const LIBRARIES: [&str; 2] = ["libgssapi_krb5.so.2", "libgssapi.so.3"];
const ERROR_MASK: u32 = 0xffff_0000;
/// The OID of the Kerberos mechanism. Source: RFC 1964 §1.
pub(crate) const KERBEROS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02];
/// `GSS_KRB5_NT_PRINCIPAL_NAME`.
const PRINCIPAL_NAME: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02, 0x01];
