//! Pins the bytes of a service's framed messages. The service's tests include this file by its path.

#[path = "../../../../core/wire/tests/wire/golden.rs"]
mod golden;

use pocketmesh_io::{Framed, Framing};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::io::Cursor;

/// A line for each sample: its name, and its bytes in hexadecimal digits.
pub struct Vectors {
    framing: Framing,
    text: String,
}

impl Vectors {
    /// `heading` precedes the first sample in the file.
    pub fn new(framing: Framing, heading: &str) -> Self {
        let text = heading.into();
        Self { framing, text }
    }

    /// Adds the frame that is sent for a message, which must be received as the same message.
    pub async fn add<T: Serialize + DeserializeOwned>(&mut self, name: &str, message: &T) {
        let mut stream = Framed::new(Cursor::new(Vec::new()), self.framing);
        stream.send(message).await.expect(name);
        stream.get_mut().set_position(0);
        let received: T = stream.receive().await.expect(name);
        assert_eq!(cbor::encode(&received), cbor::encode(message), "{name}");
        self.push(name, stream.get_mut().get_ref());
    }

    /// Adds bytes as they are.
    pub fn push(&mut self, name: &str, bytes: &[u8]) {
        let digits = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
        self.text += &format!("{name} {digits}\n");
    }

    /// Compares the lines with a file of specs/vectors.
    #[track_caller]
    pub fn assert_golden(self, file: &str) {
        golden::assert_golden(file, &self.text);
    }
}
