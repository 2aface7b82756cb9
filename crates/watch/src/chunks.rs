//! An array that grows without moving its contents: copying a gigabyte would hold up every client.

use alloc::vec::Vec;

const CHUNK_ROWS: usize = 4096;

/// Rows of equal length, numbered from 0.
#[derive(Clone, Debug)]
pub(crate) struct Chunks<T> {
    chunks: Vec<Vec<T>>,
    row_length: usize,
    rows: u32,
}

impl<T> Chunks<T> {
    pub(crate) fn new(row_length: usize) -> Self {
        Chunks {
            chunks: Vec::new(),
            row_length,
            rows: 0,
        }
    }

    pub(crate) fn rows(&self) -> u32 {
        self.rows
    }

    /// Appends a row, and returns its number.
    pub(crate) fn push(&mut self, row: impl IntoIterator<Item = T>) -> u32 {
        let (chunk, start) = self.locate(self.rows);
        if start == 0 {
            self.chunks.push(Vec::new());
        }
        self.chunks[chunk].extend(row);
        self.rows = self.rows.checked_add(1).expect("fewer paths than 2^32");
        self.rows - 1
    }

    pub(crate) fn row(&self, number: u32) -> &[T] {
        let (chunk, start) = self.locate(number);
        &self.chunks[chunk][start..][..self.row_length]
    }

    pub(crate) fn row_mut(&mut self, number: u32) -> &mut [T] {
        let (chunk, start) = self.locate(number);
        &mut self.chunks[chunk][start..][..self.row_length]
    }

    fn locate(&self, number: u32) -> (usize, usize) {
        let number = usize::try_from(number).expect("addresses have 32 bits or more");
        (number / CHUNK_ROWS, number % CHUNK_ROWS * self.row_length)
    }
}
