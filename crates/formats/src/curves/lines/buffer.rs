//! Cuts console output into lines.

/// Cuts console output into lines, whatever pieces it arrives in.
#[derive(Debug, Default)]
pub struct LineBuffer(Vec<u8>);

impl LineBuffer {
    /// Longest line that is read. JSON may have whole texts beside its numbers.
    pub const MAX_BYTES: usize = 1 << 20;

    /// Passes each line that `bytes` complete, and whether it ends in a carriage return. One that is too long is cut after one byte
    /// more than [`Self::MAX_BYTES`].
    pub fn add(&mut self, bytes: &[u8], mut take: impl FnMut(&[u8], bool)) {
        let is_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
        for piece in bytes.split_inclusive(is_end) {
            let end = piece.last().filter(|byte| is_end(byte));
            let text = &piece[..piece.len() - usize::from(end.is_some())];
            self.0
                .extend(text.iter().take(Self::MAX_BYTES + 1 - self.0.len()));
            if let Some(end) = end {
                take(&self.0, *end == b'\r');
                self.0.clear();
            }
        }
    }

    /// The unfinished line.
    #[must_use]
    pub fn rest(&self) -> &[u8] {
        &self.0
    }
}
