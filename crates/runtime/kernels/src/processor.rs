//! Runs the pieces of a kernel: in a form, on a crew, and until somebody interrupts.

use crate::simd::Work;
use crate::{Crew, Form};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The means of one call. None of them changes its result.
#[derive(Clone, Copy)]
pub struct Processor<'a> {
    pub form: Form,
    pub crew: Option<&'a Crew>,
    /// The calling thread asks this before each of its pieces.
    pub is_interrupted: &'a dyn Fn() -> bool,
}

/// A call has ended early, and its output is incomplete.
#[derive(Debug, PartialEq, Eq)]
pub struct Interrupted;

impl Default for Processor<'_> {
    fn default() -> Self {
        Self {
            form: Form::default(),
            crew: None,
            is_interrupted: &|| false,
        }
    }
}

impl Processor<'_> {
    pub(crate) fn threads(&self) -> usize {
        self.crew.map_or(1, Crew::threads)
    }

    /// Does each piece exactly once, unless it is interrupted.
    pub(crate) fn run(&self, work: &impl Work, pieces: usize) -> Result<(), Interrupted> {
        let form = self.form;
        let next = AtomicUsize::new(0);
        let take_pieces = |is_interrupted: &dyn Fn() -> bool| loop {
            let piece = next.fetch_add(1, Relaxed);
            if piece >= pieces {
                return Ok(());
            }
            if is_interrupted() {
                next.store(pieces, Relaxed);
                return Err(Interrupted);
            }
            form.run(work, piece);
        };
        let lead = || take_pieces(self.is_interrupted);
        match self.crew.filter(|_| pieces > 1) {
            Some(crew) => crew.with_help(&|| _ = take_pieces(&|| false), lead),
            None => lead(),
        }
    }
}

/// A slice of which each piece writes other parts. They interleave, so it cannot be split.
pub(crate) struct Output<'a, T>(*mut [T], PhantomData<&'a mut T>);

// SAFETY: `write` is the only access, and threads write different parts.
unsafe impl<T: Send> Sync for Output<'_, T> {}

impl<'a, T: Copy> Output<'a, T> {
    pub fn new(slice: &'a mut [T]) -> Self {
        Self(slice, PhantomData)
    }

    /// # Safety
    ///
    /// No other piece may write this part.
    #[inline(always)]
    pub unsafe fn write(&self, at: usize, values: &[T]) {
        assert!(at <= self.0.len() && values.len() <= self.0.len() - at);
        // SAFETY: the part lies within the slice, which nobody else borrows.
        unsafe {
            self.0
                .cast::<T>()
                .add(at)
                .copy_from_nonoverlapping(values.as_ptr(), values.len())
        }
    }
}
