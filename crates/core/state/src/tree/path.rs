//! Paths of nodes, and where nodes lie.
//!
//! A node's key is its path with the last slash replaced by a zero byte: `/app/lock` lies at
//! `/app\0lock`, the root at `\0`. So the children of a node lie in a row, in the order of their
//! names, and no list of them has to be kept.

use std::ops::Bound;

/// The longest path of a node: where it lies is a key of the store, and those have an end. Longer ones
/// must not get into the log.
pub const BYTES_MAX: usize = base::key::KEY_BYTES_MAX;

/// Where a node lies.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Box<[u8]>);

impl Key {
    /// The root's.
    pub fn root() -> Key {
        Key([0].into())
    }

    /// Of a node with this path, if there can be one. The empty path is the root's too, as it is in
    /// ZooKeeper.
    pub fn of(path: &str) -> Option<Key> {
        if path.is_empty() {
            return Some(Key::root());
        }
        let slash = path.rfind('/')?;
        let mut key: Box<[u8]> = path.as_bytes().into();
        key[slash] = 0;
        Some(Key(key))
    }

    /// A key as it was stored; `None` if it is none.
    pub fn read(bytes: &[u8]) -> Option<Key> {
        let has_slash = bytes.iter().filter(|byte| **byte == 0).count() == 1;
        (has_slash && std::str::from_utf8(bytes).is_ok()).then(|| Key(bytes.into()))
    }

    /// To be stored.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The path.
    pub fn path(&self) -> String {
        let mut path = self.0.to_vec();
        path[self.slash()] = b'/';
        String::from_utf8(path).expect("a path is text, and so is one with another slash")
    }

    /// The last part of the path.
    pub fn name(&self) -> &str {
        std::str::from_utf8(&self.0[self.slash() + 1..]).expect("a path is text, and so is its end")
    }

    /// The parent's; the root's own if it is the root.
    pub fn parent(&self) -> Key {
        let path = std::str::from_utf8(&self.0[..self.slash()]).expect("a path is text");
        Key::of(path).expect("what lies before a slash is empty or begins with one")
    }

    /// Where its children lie.
    pub fn children(&self) -> (Bound<Key>, Bound<Key>) {
        self.below(0)
    }

    /// Where its children's children lie, and all below them.
    pub fn grandchildren(&self) -> (Bound<Key>, Bound<Key>) {
        self.below(b'/')
    }

    /// Keys that begin with its path and this byte.
    fn below(&self, byte: u8) -> (Bound<Key>, Bound<Key>) {
        let mut first = if self.0.len() == 1 { Vec::new() } else { self.path().into_bytes() };
        first.push(byte);
        let mut end = first.clone();
        *end.last_mut().expect("it was just pushed") = byte + 1;
        (Bound::Excluded(Key(first.into())), Bound::Excluded(Key(end.into())))
    }

    fn slash(&self) -> usize {
        self.0.iter().rposition(|byte| *byte == 0).expect("a key has one zero")
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.path())
    }
}

/// Whether a node may have this path: absolute, without empty, `.` and `..` parts, and without
/// characters that clients could not show (ZooKeeper programmer's guide, "data model").
pub fn is_valid(path: &str) -> bool {
    let Some(parts) = path.strip_prefix('/') else { return false };
    let part = |part: &str| !matches!(part, "" | "." | "..");
    (parts.is_empty() || parts.split('/').all(part)) && path.chars().all(is_shown)
}

/// ZooKeeper counts in UTF-16, where all beyond the basic plane is written in surrogates.
fn is_shown(char: char) -> bool {
    !matches!(char,
        '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..)
}

/// Each path on the way down to `path`, the root and itself left out.
pub fn above(path: &str) -> impl Iterator<Item = &str> {
    path.char_indices().skip(1).filter(|(_, char)| *char == '/').map(|(at, _)| &path[..at])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn children_lie_in_a_row() {
        let paths = ["/", "/a", "/a/b", "/a/b/c", "/a/d", "/a.b", "/ab", "/b/a"];
        let keys: BTreeSet<Key> = paths.iter().map(|path| Key::of(path).unwrap()).collect();
        let children = |path: &str| -> Vec<String> {
            let range = Key::of(path).unwrap().children();
            keys.range(range).map(|key| key.name().to_string()).collect()
        };
        assert_eq!(children("/"), ["a", "a.b", "ab"]);
        assert_eq!(children("/a"), ["b", "d"]);
        assert_eq!(children("/ab"), Vec::<String>::new());
        let deeper = |path: &str| -> Vec<String> {
            keys.range(Key::of(path).unwrap().grandchildren()).map(Key::path).collect()
        };
        assert_eq!(deeper("/"), ["/a/b", "/a/d", "/a/b/c", "/b/a"]);
        assert_eq!(deeper("/a"), ["/a/b/c"]);
        for path in paths {
            let key = Key::of(path).unwrap();
            assert_eq!(key.path(), path);
            assert_eq!(Key::read(key.as_bytes()), Some(key));
        }
        assert_eq!(Key::of("/a/b").unwrap().parent(), Key::of("/a").unwrap());
        assert_eq!(Key::of("/a").unwrap().parent(), Key::root());
        assert_eq!(Key::of("a"), None);
    }

    #[test]
    fn some_paths_are_none() {
        for path in ["/", "/a", "/a/b", "/a..b/...", "/ä/日本"] {
            assert!(is_valid(path), "{path}");
        }
        for path in ["", "a", "/a/", "//a", "/a//b", "/.", "/a/..", "/a/./b", "/\0", "/a\u{7f}"] {
            assert!(!is_valid(path), "{path:?}");
        }
        assert!(!is_valid("/\u{1f600}"));
        assert_eq!(above("/a/b/c").collect::<Vec<_>>(), ["/a", "/a/b"]);
    }
}
