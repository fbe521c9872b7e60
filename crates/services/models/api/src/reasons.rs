//! Why a model does not answer.

use pocketmesh_api::declare;

declare! {
    CONSENT_VOID = "consent_void":
        "a model is not shared, because your consent to that is damaged or a copy",
        "share it again with `pocketmesh model share NAME`, or run `model unshare NAME`";
    SHARE_FAILING = "share_failing":
        "a model that you share cannot answer, for the cause that the message names",
        "remove that cause, or run `pocketmesh model unshare NAME`";
    SHARE_UNINSPECTED = "share_uninspected":
        "an earlier release has shared a server's model, so nobody would notice if it were replaced",
        "repeat `pocketmesh model share NAME`, which keeps all its options";
    CHOICES_DAMAGED = "choices_damaged":
        "the list of the shared models that you use is damaged",
        "remove sharing/chosen.json, and run `pocketmesh model use NAME` again";
    HOLDER_REFUTED = "holder_refuted":
        "a host of a shared model gave a wrong answer, and is no longer asked",
        "tell its owner; `pocketmesh model use NAME` drops the host and this warning";
    MODEL_LOST = "model_lost":
        "the disk has lost the weights of a model",
        "add it again with `pocketmesh model add FILE --name NAME`";
    MODELS_DAMAGED = "models_damaged":
        "the list of your models cannot be read",
        "remove `models.json` from the data folder, add your models again, and restart the daemon";
}
