//! Reads the form with which OpenAI's clients upload a file (RFC 7578).

use crate::types::invalid;
use memchr::memmem;
use pocketmesh_api::server::{Binary, Incoming, Operation};
use pocketmesh_api::{Answer, endpoint::Input};
use schemars::JsonSchema;

const FORM: &str = "multipart/form-data";
/// Room for a full batch with 3 KiB for each request. The form passes through memory.
const FORM_BYTES_MAX: usize = 32 << 20;

/// A file of requests for a batch.
#[derive(Default, JsonSchema)]
pub(super) struct FileForm {
    #[schemars(with = "Binary")]
    pub file: Vec<u8>,
    #[schemars(skip)]
    pub filename: String,
    #[schemars(extend("const" = "batch"))]
    pub purpose: String,
}

impl Input for FileForm {
    type Read = Self;

    fn describe(operation: &mut Operation<'_>) {
        operation.body::<Self>(FORM);
    }

    async fn read(request: &mut Incoming) -> Answer<Self> {
        let bytes = request
            .whole(FORM, FORM_BYTES_MAX, "split the file")
            .await?;
        let form = parameter(request.content_type(), "boundary")
            .and_then(|boundary| parse(&bytes, boundary))
            .filter(|form| form.purpose == "batch")
            .ok_or_else(|| {
                invalid("send a form with a `file`, the `purpose` \"batch\", and nothing else")
            })?;
        if form.file.is_empty() {
            return Err(invalid(
                "the `file` is missing or empty: send one with requests",
            ));
        }
        Ok(form)
    }
}

fn parse(body: &[u8], boundary: &str) -> Option<FileForm> {
    let delimiter = format!("\r\n--{boundary}");
    let (_, mut rest) = split_once(body, delimiter.trim_start())?;
    let mut form = FileForm::default();
    while !rest.starts_with(b"--") {
        let (part, after) = split_once(rest, &delimiter)?;
        let (head, value) = split_once(part, "\r\n\r\n")?;
        let head = str::from_utf8(head).ok()?;
        match parameter(head, "name")? {
            "purpose" => form.purpose = str::from_utf8(value).ok()?.into(),
            "file" => {
                form.file = value.into();
                form.filename = format!("{:.255}", parameter(head, "filename").unwrap_or_default());
            }
            _ => return None,
        }
        rest = after;
    }
    Some(form)
}

fn split_once<'a>(bytes: &'a [u8], delimiter: &str) -> Option<(&'a [u8], &'a [u8])> {
    let at = memmem::find(bytes, delimiter.as_bytes())?;
    Some((&bytes[..at], &bytes[at + delimiter.len()..]))
}

/// Finds `name=value` or `name="value"` in headers. A semicolon cuts a file's name short.
fn parameter<'a>(headers: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = headers
        .split([';', '\n'])
        .filter_map(|pair| pair.trim().split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value.trim_matches('"'))
}
