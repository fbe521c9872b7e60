//! Threads that help with the calls of another.
//!
//! A small model makes a call every 20 µs, and waking a thread takes longer. So unlike those of a
//! general pool, these spin between calls, and the caller works too.

use std::hint::spin_loop;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, PoisonError, RwLock, mpsc};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

/// More would wait for the memory. *Guess*.
const THREADS_MAX: usize = 16;
/// How long a thread spins before it sleeps. *Guess*: most pauses between two calls are shorter.
const SPIN: Duration = Duration::from_micros(200);
const STACK_BYTES: usize = 512 << 10;

type Help<'a> = &'a (dyn Fn() + Sync);

/// Helpers for one caller at a time. A second caller works alone.
pub struct Crew {
    shared: Arc<Shared>,
    helpers: Vec<Thread>,
    allowed: Box<dyn Fn() -> usize + Send + Sync>,
    in_use: Mutex<()>,
}

#[derive(Default)]
struct Shared {
    /// The work, and how many helpers may join it. A helper holds the lock while it works.
    call: RwLock<Option<(Help<'static>, usize)>>,
    calls: AtomicU64,
    busy_ns: AtomicU64,
    has_panicked: AtomicBool,
    is_closed: AtomicBool,
}

impl Crew {
    /// Returns when all threads run. `allowed` says how many may work now. Both numbers include the
    /// caller.
    pub fn start(
        threads: usize,
        allowed: impl Fn() -> usize + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let mut crew = Self {
            shared: Arc::default(),
            helpers: Vec::new(),
            allowed: Box::new(allowed),
            in_use: Mutex::default(),
        };
        let (starting, started) = mpsc::sync_channel::<()>(0);
        for number in 1..threads.min(THREADS_MAX) {
            let shared = Arc::clone(&crew.shared);
            let starting = starting.clone();
            let builder = thread::Builder::new()
                .name("kernels".into())
                .stack_size(STACK_BYTES);
            let helper = builder.spawn(move || {
                drop(starting);
                shared.help(number);
            })?;
            crew.helpers.push(helper.thread().clone());
        }
        drop(starting);
        started.iter().for_each(drop);
        Ok(crew)
    }

    /// How long the helpers have worked, together.
    pub fn busy(&self) -> Duration {
        Duration::from_nanos(self.shared.busy_ns.load(SeqCst))
    }

    pub(crate) fn threads(&self) -> usize {
        (self.allowed)().clamp(1, self.helpers.len() + 1)
    }

    /// Runs `lead`, while any number of helpers run `help`.
    pub(crate) fn with_help<T>(&self, help: Help, lead: impl FnOnce() -> T) -> T {
        let count = self.threads() - 1;
        let (1.., Ok(_in_use)) = (count, self.in_use.try_lock()) else {
            return lead();
        };
        // SAFETY: helpers use the reference only under the lock. It is taken out of there below,
        // even if `lead` panics.
        let help = unsafe { std::mem::transmute::<Help, Help<'static>>(help) };
        self.shared.set(Some((help, count)));
        self.shared.calls.fetch_add(1, SeqCst);
        self.helpers[..count].iter().for_each(Thread::unpark);
        let result = catch_unwind(AssertUnwindSafe(lead));
        self.shared.set(None);
        assert!(
            !self.shared.has_panicked.swap(false, SeqCst),
            "a helper panicked"
        );
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, SeqCst);
        self.helpers.iter().for_each(Thread::unpark);
    }
}

impl Shared {
    fn set(&self, call: Option<(Help<'static>, usize)>) {
        let sleep = || self.call.write().unwrap_or_else(PoisonError::into_inner);
        *spin(|| self.call.try_write().ok()).unwrap_or_else(sleep) = call;
    }

    fn help(&self, number: usize) {
        let mut seen = 0;
        while !self.is_closed.load(SeqCst) {
            thread::park();
            while let Some(calls) = spin(|| Some(self.calls.load(SeqCst)).filter(|&it| it != seen))
            {
                seen = calls;
                match self.call.try_read().as_deref() {
                    Ok(Some((help, count))) if number <= *count => self.join(help),
                    Ok(Some(_)) => break,
                    Ok(None) | Err(_) => {}
                }
            }
        }
    }

    fn join(&self, help: Help) {
        let began = Instant::now();
        if catch_unwind(AssertUnwindSafe(help)).is_err() {
            self.has_panicked.store(true, SeqCst);
        }
        self.busy_ns
            .fetch_add(began.elapsed().as_nanos() as u64, SeqCst);
    }
}

fn spin<T>(attempt: impl Fn() -> Option<T>) -> Option<T> {
    let began = Instant::now();
    loop {
        let result = attempt();
        if result.is_some() || began.elapsed() > SPIN {
            return result;
        }
        spin_loop();
    }
}
