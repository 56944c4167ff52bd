//! Jute, ZooKeeper's encoding: numbers big-endian, byte strings and lists after a count, −1 for none.

use base::Bytes;
use bytes::Buf;

/// Bytes that are not what they should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// Reads a record; whatever follows it is left alone, as ZooKeeper does.
#[derive(Clone, Debug)]
pub struct Reader(Bytes);

impl Reader {
    /// Reads `bytes` from their beginning.
    pub fn new(bytes: Bytes) -> Reader {
        Reader(bytes)
    }

    /// Four bytes.
    pub fn int(&mut self) -> Result<i32, Malformed> {
        self.0.try_get_i32().map_err(|_| Malformed)
    }

    /// Eight bytes.
    pub fn long(&mut self) -> Result<i64, Malformed> {
        self.0.try_get_i64().map_err(|_| Malformed)
    }

    /// One byte; all but zero is true.
    pub fn bool(&mut self) -> Result<bool, Malformed> {
        self.0.try_get_u8().map(|byte| byte != 0).map_err(|_| Malformed)
    }

    /// Bytes, or none.
    pub fn buffer(&mut self) -> Result<Option<Bytes>, Malformed> {
        match self.int()? {
            -1 => Ok(None),
            bytes => {
                let bytes = usize::try_from(bytes).map_err(|_| Malformed)?;
                let fits = bytes <= self.0.len();
                if fits { Ok(Some(self.0.split_to(bytes))) } else { Err(Malformed) }
            }
        }
    }

    /// Text, or none. What is no UTF-8 is replaced, as Java does.
    pub fn string(&mut self) -> Result<Option<String>, Malformed> {
        let bytes = self.buffer()?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Items that take at least a byte each, or none.
    pub fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Reader) -> Result<T, Malformed>,
    ) -> Result<Option<Vec<T>>, Malformed> {
        match self.int()? {
            -1 => Ok(None),
            count => (0..count).map(|_| read(self)).collect::<Result<_, _>>().map(Some),
        }
    }

    /// Bytes not read yet.
    pub fn left(&self) -> usize {
        self.0.len()
    }

    /// Everything that is left.
    pub fn rest(self) -> Bytes {
        self.0
    }
}

/// Writes a frame: its length, and the records in it.
#[derive(Debug)]
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    start: usize,
}

impl Writer<'_> {
    /// Begins a frame at the end of `out`. It is whole once this is dropped.
    pub fn frame(out: &mut Vec<u8>) -> Writer<'_> {
        let start = out.len();
        out.extend([0; 4]);
        Writer { out, start }
    }

    /// Four bytes.
    pub fn int(&mut self, value: i32) {
        self.out.extend(value.to_be_bytes());
    }

    /// Eight bytes.
    pub fn long(&mut self, value: i64) {
        self.out.extend(value.to_be_bytes());
    }

    /// One byte.
    pub fn bool(&mut self, value: bool) {
        self.out.push(value.into());
    }

    /// Bytes that are records already.
    pub fn raw(&mut self, value: &[u8]) {
        self.out.extend(value);
    }

    /// Bytes, or none.
    pub fn buffer(&mut self, value: Option<&[u8]>) {
        let Some(value) = value else { return self.int(-1) };
        self.count(value.len());
        self.out.extend(value);
    }

    /// Text.
    pub fn string(&mut self, value: &str) {
        self.buffer(Some(value.as_bytes()));
    }

    /// Items.
    pub fn list<T>(&mut self, items: &[T], mut write: impl FnMut(&mut Self, &T)) {
        self.count(items.len());
        items.iter().for_each(|item| write(self, item));
    }

    fn count(&mut self, count: usize) {
        self.int(i32::try_from(count).expect("no frame of ours is 2 GiB long"));
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        let bytes = (self.out.len() - self.start - 4) as u32;
        self.out[self.start..self.start + 4].copy_from_slice(&bytes.to_be_bytes());
    }
}
