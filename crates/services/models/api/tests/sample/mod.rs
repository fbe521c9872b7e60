//! A named model for tests.

use pocketmesh_models_api::{Model, ModelDescription, ModelKind};
use pocketmesh_types::{BlobId, UnixTime};

pub fn model(name: &str, kind: ModelKind) -> Model {
    Model {
        name: name.into(),
        blob: BlobId::of(name.as_bytes()),
        len: 1 << 20,
        added: UnixTime(0),
        lost: None,
        is_default: false,
        description: ModelDescription {
            kind,
            architecture: "made".into(),
            licence: None,
            parameters: 1_000_000,
            context: 256,
            dimensions: 64,
            working_memory: 1 << 20,
            generation: None,
            revision: None,
        },
    }
}
