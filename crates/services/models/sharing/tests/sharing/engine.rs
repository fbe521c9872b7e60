//! A server that records its requests. Its pages and events are those of Ollama 0.24 and of
//! llama.cpp b9222, without the fields that nobody reads.

use crate::rig::{Heard, Rig, policy};
use axum::http::{StatusCode, Uri};
use axum::{Router, body::Body};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use pocketmesh_sharing::{Audience, Engine, Server, Software};
use serde_json::{Value, json};
use std::{collections::VecDeque, io, sync::Arc, time::Duration};
use tokio::net::TcpListener;

pub const MODEL: &str = "/home/ana/big.gguf";
pub const CONTEXT: usize = 256;
pub const MAX_TOKENS: usize = 100;
pub const DIMENSIONS: usize = 768;
pub const ROUTES: [ServerRoute; 6] = [
    ServerRoute::Chat,
    ServerRoute::Completions,
    ServerRoute::Responses,
    ServerRoute::Messages,
    ServerRoute::OllamaChat,
    ServerRoute::OllamaGenerate,
];

pub struct Script {
    software: Software,
    /// The digest in Ollama, and the size in llama.cpp.
    pub version: u32,
    /// Whether llama.cpp's router has loaded the model. `None` without a router.
    pub is_loaded: Option<bool>,
    /// The model's own settings, as Ollama shows them.
    pub parameters: &'static str,
    /// Each number of a vector is off by this share. No page shows it.
    pub deviation: f32,
    /// It ignores every limit, and writes this many tokens, with this pause before each.
    pub tokens: usize,
    pub pause: Duration,
    /// After these, it answers well.
    pub replies: VecDeque<(StatusCode, String)>,
    /// Those for the model, with their paths.
    pub requests: Vec<(String, Value)>,
    /// Each stream that it writes holds a clone.
    pub writing: Arc<()>,
}

pub struct Scene {
    pub rig: Rig,
    pub script: Arc<Mutex<Script>>,
    pub server: Server,
}

impl Script {
    fn reply(&mut self, path: &str, body: &str) -> (StatusCode, Body) {
        let asked: Value = serde_json::from_str(body).unwrap_or_default();
        if let Some(page) = self.page(path, &asked) {
            return (StatusCode::OK, page.to_string().into());
        } else if asked.is_null() || path.starts_with("/api") && self.software != Software::Ollama {
            return (StatusCode::NOT_FOUND, Body::empty());
        } else if asked == json!({}) {
            return (StatusCode::BAD_REQUEST, Body::empty());
        }
        self.requests.push((path.into(), asked.clone()));
        self.is_loaded = self.is_loaded.map(|_| true);
        if let Some((status, body)) = self.replies.pop_front() {
            return (status, body.into());
        } else if path.contains("embed") {
            return vectors(&asked, self.deviation);
        } else if asked["stream"] == false {
            let whole = json!({"type": "message", "model": MODEL, "content": [{"text": "0 1 "}]});
            return (StatusCode::OK, whole.to_string().into());
        }
        let is_ollamas = path.starts_with("/api");
        let (pause, writing) = (self.pause, Arc::clone(&self.writing));
        let lines = stream::iter(events(path, self.tokens)).then(move |mut event| {
            let _writing = &writing;
            event["model"] = MODEL.into();
            event["timings"] = json!({"predicted_ms": 1});
            async move {
                tokio::time::sleep(pause).await;
                let (start, end) = if is_ollamas {
                    ("", "")
                } else {
                    ("data: ", "\n")
                };
                io::Result::Ok(format!("{start}{event}\n{end}"))
            }
        });
        (StatusCode::OK, Body::from_stream(lines))
    }

    fn page(&self, path: &str, asked: &Value) -> Option<Value> {
        let meta = json!({"n_ctx": CONTEXT, "size": self.version});
        Some(match (self.software, path) {
            (Software::LlamaCpp, "/v1/models") => {
                let mut entry = json!({"id": MODEL, "owned_by": "llamacpp"});
                if let Some(is_loaded) = self.is_loaded {
                    entry["status"]["value"] = if is_loaded { "loaded" } else { "unloaded" }.into();
                }
                if self.is_loaded != Some(false) {
                    entry["meta"] = meta;
                }
                json!({"data": [entry]})
            }
            (Software::LlamaCpp, "/props?model=%2Fhome%2Fana%2Fbig%2Egguf") => {
                json!({"modalities": {"vision": true}})
            }
            (_, "/v1/models") => json!({"data": [{"id": MODEL, "owned_by": "library"}]}),
            (Software::Ollama, "/api/tags") => {
                json!({"models": [{"name": MODEL, "digest": format!("{:064}", self.version)}]})
            }
            (Software::Ollama, "/api/ps") => {
                json!({"models": [{"name": MODEL, "context_length": CONTEXT}]})
            }
            (Software::Ollama, "/api/show") => json!({
                "capabilities": ["completion", "thinking"],
                "parameters": self.parameters,
            }),
            // Here, a token is a word, and a picture has a hundred.
            (Software::Ollama, "/api/chat") if asked["_debug_render_only"] == true => {
                let mut prompt = String::new();
                for message in asked["messages"].as_array()?.iter().rev() {
                    let pictures = "dot ".repeat(100 * message["images"].as_array()?.len());
                    let longer = format!("{pictures}{} {prompt}", message["content"].as_str()?);
                    if longer.split(' ').count() > CONTEXT && !prompt.is_empty() {
                        break;
                    }
                    prompt = longer;
                }
                json!({"_debug_info": {"rendered_template": prompt}})
            }
            _ => return None,
        })
    }
}

/// The text of so many tokens.
pub fn text(tokens: usize) -> String {
    (0..tokens).map(|number| format!("{number} ")).collect()
}

pub fn vector(text: &str) -> Vec<f32> {
    let seed = pocketmesh_types::Hash::of(text.as_bytes()).0[0];
    let numbers = (0..DIMENSIONS).map(|at| ((at * 257 + usize::from(seed)) as f32).sin() / 20.0);
    numbers.collect()
}

fn vectors(asked: &Value, deviation: f32) -> (StatusCode, Body) {
    let texts = asked["input"].as_array().expect("a list").iter();
    let texts = Vec::from_iter(texts.filter_map(Value::as_str));
    if texts.iter().any(|it| it.len() > CONTEXT) && asked["truncate"] != true {
        let error = json!({"error": "the input length exceeds the context length"});
        return (StatusCode::BAD_REQUEST, error.to_string().into());
    }
    let deviate = |(number, sign): (f32, f32)| number * (1.0 + sign * deviation);
    let signs = [1.0, -1.0].into_iter().cycle();
    let vectors = texts
        .iter()
        .map(|it| vector(it).into_iter().zip(signs.clone()));
    let vectors = vectors.map(|it| Vec::from_iter(it.map(deviate)));
    let answer = match asked.get("truncate") {
        Some(_) => json!({"embeddings": Vec::from_iter(vectors), "prompt_eval_count": 3}),
        None => json!({"data": Vec::from_iter(vectors.map(|it| json!({"embedding": it})))}),
    };
    (StatusCode::OK, answer.to_string().into())
}

fn events(path: &str, tokens: usize) -> Vec<Value> {
    let token = |number| {
        let text = format!("{number} ");
        match path {
            "/v1/chat/completions" => {
                json!({"choices": [{"index": 0, "delta": {"content": text}}]})
            }
            "/v1/completions" => json!({"choices": [{"index": 0, "text": text}]}),
            "/v1/responses" => json!({"type": "response.output_text.delta", "delta": text}),
            "/v1/messages" => json!({"type": "content_block_delta", "delta": {"text": text}}),
            "/api/chat" => json!({"message": {"role": "assistant", "content": text}}),
            _ => json!({"response": text}),
        }
    };
    let usage = json!({"prompt_tokens": 7, "completion_tokens": tokens});
    let output = json!([{"type": "message", "content": [{"text": text(tokens)}]}]);
    let last = match path {
        "/v1/responses" => {
            json!({"type": "response.completed", "response": {"model": MODEL, "output": output}})
        }
        "/v1/messages" => json!({"type": "message_stop"}),
        "/api/chat" | "/api/generate" => json!({"done": true, "done_reason": "stop"}),
        _ => json!({"choices": [{"index": 0, "finish_reason": "stop"}], "usage": usage}),
    };
    (0..tokens).map(token).chain([last]).collect()
}

/// The shortest request for a route, with these further fields.
pub fn request(route: ServerRoute, fields: &str) -> String {
    let least = match route {
        ServerRoute::Completions | ServerRoute::OllamaGenerate => r#""prompt": "Hi""#,
        ServerRoute::Responses => r#""input": "Hi""#,
        ServerRoute::Messages => {
            r#""max_tokens": 9, "messages": [{"role": "user", "content": "Hi"}]"#
        }
        _ => r#""messages": [{"role": "user", "content": "Hi"}]"#,
    };
    let comma = if fields.is_empty() { "" } else { "," };
    format!("{{{least}{comma}{fields}}}")
}

impl Scene {
    pub async fn new(software: Software) -> Self {
        Self::of(software, ModelKind::Generate, &["ana"]).await
    }

    /// These holders have one label, and one server.
    pub async fn of(software: Software, kind: ModelKind, names: &[&'static str]) -> Self {
        let script = Arc::new(Mutex::new(Script {
            software,
            version: 1,
            is_loaded: None,
            parameters: "",
            deviation: 0.0,
            tokens: 2,
            pause: Duration::ZERO,
            replies: VecDeque::new(),
            requests: Vec::new(),
            writing: Arc::default(),
        }));
        let shared = Arc::clone(&script);
        let reply =
            async move |uri: Uri, body: String| shared.lock().reply(&uri.to_string(), &body);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        tokio::spawn(axum::serve(listener, Router::new().fallback(reply)).into_future());
        let server = Server {
            url: Server::base_url(&address).expect("an address"),
            key: Some("secret".into()),
            model: MODEL.into(),
            kind,
            label: Default::default(),
            parallel: 1,
            max_tokens: MAX_TOKENS as u64,
            facts: None,
            sample: Default::default(),
        };
        let mut scene = Self {
            rig: Rig::unchosen(names),
            script,
            server,
        };
        scene.share().await;
        scene.rig.choose().await;
        scene
    }

    pub async fn share(&mut self) {
        self.server.inspect().await.expect("the server answers");
        self.script.lock().requests.clear();
        for device in self.rig.devices() {
            let engine = Engine::Server(self.server.clone());
            device.holder.enforce(policy(engine, Audience::Members));
        }
    }

    pub async fn send(&self, route: ServerRoute, body: String) -> Heard {
        let mut request = self.rig.request(vec![body]);
        request.route = Some(route);
        self.rig.hear(request).await
    }

    /// Sends the shortest request with these further fields.
    pub async fn ask(&self, route: ServerRoute, fields: &str) -> Heard {
        self.send(route, request(route, fields)).await
    }

    /// The only request since the last call.
    #[track_caller]
    pub fn arrived(&self) -> Value {
        let mut requests = std::mem::take(&mut self.script.lock().requests);
        assert_eq!(requests.len(), 1, "{requests:?}");
        requests.remove(0).1
    }

    pub fn fail_once(&self, status: StatusCode, body: &str) {
        self.script.lock().replies.push_back((status, body.into()));
    }
}

impl Heard {
    /// The text of a server's events, or of its whole answer.
    pub fn text(&self) -> String {
        let places = [
            "/choices/0/delta/content",
            "/choices/0/message/content",
            "/choices/0/text",
            "/delta",
            "/delta/text",
            "/output/0/content/0/text",
            "/content/0/text",
            "/message/content",
            "/response",
        ];
        let events = self.early.iter().map(|it| &it["event"]);
        let all = events.chain(self.answers.iter().map(|it| &it["whole"]));
        all.filter_map(|it| places.iter().find_map(|at| it.pointer(at)?.as_str()))
            .collect()
    }

    /// The words with which the request was refused as the asker's fault.
    #[track_caller]
    pub fn error(&self) -> &str {
        let error = self.answers.first().and_then(|it| it["error"].as_str());
        error.unwrap_or_else(|| panic!("no error: {self:?}"))
    }
}
