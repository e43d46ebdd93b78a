//! Many texts in one allocation: offsets and bytes.

/// Concatenated texts. Text `i` is `bytes[ends[i - 1]..ends[i]]`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TextVector {
    bytes: String,
    ends: Vec<u32>,
}

impl TextVector {
    /// An empty vector with capacity for `rows` texts.
    pub fn with_capacity(rows: usize) -> Self {
        Self { bytes: String::new(), ends: Vec::with_capacity(rows) }
    }

    /// Texts from their bytes and ascending ends; `None` unless each is UTF-8.
    pub(crate) fn from_utf8(bytes: Vec<u8>, ends: Vec<u32>) -> Option<Self> {
        let bytes = String::from_utf8(bytes).ok()?;
        ends.iter().all(|end| bytes.is_char_boundary(*end as usize)).then_some(Self { bytes, ends })
    }

    /// The number of texts.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether there are no texts.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Text `row`.
    #[inline]
    pub fn get(&self, row: usize) -> &str {
        let start = if row == 0 { 0 } else { self.ends[row - 1] as usize };
        &self.bytes[start..self.ends[row] as usize]
    }

    /// Appends a text.
    #[inline]
    pub fn push(&mut self, text: &str) {
        self.push_with(|bytes| bytes.push_str(text));
    }

    /// Appends the text that `write` adds to the buffer. `write` must only append.
    #[inline]
    pub fn push_with<R>(&mut self, write: impl FnOnce(&mut String) -> R) -> R {
        let before = self.bytes.len();
        let result = write(&mut self.bytes);
        let end = self.bytes.len();
        assert!(end >= before, "the writer shortened the buffer");
        self.ends.push(u32::try_from(end).expect("a column of a batch stays below 4 GiB"));
        result
    }

    /// Appends the texts of `other`.
    pub fn append(&mut self, other: &Self) {
        let start = self.bytes.len();
        self.bytes.push_str(&other.bytes);
        assert!(u32::try_from(self.bytes.len()).is_ok(), "a column of a batch stays below 4 GiB");
        self.ends.extend(other.ends.iter().map(|end| start as u32 + end));
    }

    /// Moves the last text to the place of an earlier one. The texts between shift if the lengths differ.
    pub(crate) fn swap_remove(&mut self, row: usize) {
        self.ends.pop();
        let last = self.bytes.split_off(self.ends.last().map_or(0, |end| *end as usize));
        let (old, end) = (self.get(row).len(), self.ends[row] as usize);
        self.bytes.replace_range(end - old..end, &last);
        let shift = (last.len() as u32).wrapping_sub(old as u32);
        if shift != 0 {
            for end in &mut self.ends[row..] {
                *end = end.wrapping_add(shift);
            }
        }
    }

    /// The texts in order.
    pub fn iter(&self) -> impl Iterator<Item = &str> + '_ {
        (0..self.len()).map(|row| self.get(row))
    }

    /// Removes all texts and keeps the allocation.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }

    /// Bytes of memory.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len() + self.ends.len() * size_of::<u32>()
    }
}

impl<'a> FromIterator<&'a str> for TextVector {
    fn from_iter<I: IntoIterator<Item = &'a str>>(texts: I) -> Self {
        let mut out = Self::default();
        for text in texts {
            out.push(text);
        }
        out
    }
}
