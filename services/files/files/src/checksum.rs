//! The checksums that S3's clients may send and ask for, besides MD5.

use crate::error::{Code, Error, Result};
use base::base64;
use crc_fast::CrcAlgorithm;
use s3s::checksum::ChecksumHasher;

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    Crc32 = 1,
    Crc32c = 2,
    Crc64Nvme = 3,
    Sha1 = 4,
    Sha256 = 5,
}

/// A checksum as S3 writes it: base64, followed by `-N` if it is the checksum of N checksums.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checksum {
    pub algorithm: Algorithm,
    pub value: String,
}

pub struct Hasher(Algorithm, ChecksumHasher);

/// The five checksum fields of one of the S3 library's types, in the order of [`Algorithm::ALL`].
macro_rules! checksum_fields {
    ($of:expr) => {
        [
            &mut $of.checksum_crc32,
            &mut $of.checksum_crc32c,
            &mut $of.checksum_crc64nvme,
            &mut $of.checksum_sha1,
            &mut $of.checksum_sha256,
        ]
    };
}
pub(crate) use checksum_fields;

/// What [`checksum_fields`] returns.
pub type Fields<'a> = [&'a mut Option<String>; 5];

impl Algorithm {
    pub const ALL: [Algorithm; 5] = {
        use Algorithm::*;
        [Crc32, Crc32c, Crc64Nvme, Sha1, Sha256]
    };

    pub fn parse(name: &str) -> Result<Algorithm> {
        let found = Algorithm::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| Error::not_implemented(&format!("the checksum algorithm {name}")))
    }

    pub fn name(self) -> &'static str {
        ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"][self as usize - 1]
    }

    pub fn header(self) -> String {
        format!("x-amz-checksum-{}", self.name().to_ascii_lowercase())
    }

    /// Whether the checksums of parts can be combined into that of the whole object.
    pub fn is_crc(self) -> bool {
        self.crc().is_some()
    }

    pub fn hasher(self) -> Hasher {
        let mut hasher = ChecksumHasher::default();
        match self {
            Algorithm::Crc32 => hasher.crc32 = Some(Default::default()),
            Algorithm::Crc32c => hasher.crc32c = Some(Default::default()),
            Algorithm::Crc64Nvme => hasher.crc64nvme = Some(Default::default()),
            Algorithm::Sha1 => hasher.sha1 = Some(Default::default()),
            Algorithm::Sha256 => hasher.sha256 = Some(Default::default()),
        }
        Hasher(self, hasher)
    }

    fn bytes(self) -> usize {
        [4, 4, 8, 20, 32][self as usize - 1]
    }

    fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Algorithm::Crc32 => Some(CrcAlgorithm::Crc32IsoHdlc),
            Algorithm::Crc32c => Some(CrcAlgorithm::Crc32Iscsi),
            Algorithm::Crc64Nvme => Some(CrcAlgorithm::Crc64Nvme),
            Algorithm::Sha1 | Algorithm::Sha256 => None,
        }
    }
}

impl Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.1.update(bytes);
    }

    pub fn finish(self) -> Checksum {
        let mut all = self.1.finalize();
        let value = checksum_fields!(all).into_iter().find_map(Option::take).unwrap_or_default();
        Checksum { algorithm: self.0, value }
    }
}

impl Checksum {
    /// Checks the form of a checksum that a client sent for a body.
    pub fn parse(algorithm: Algorithm, value: &str) -> Result<Checksum> {
        match base64::decode(value).filter(|bytes| bytes.len() == algorithm.bytes()) {
            Some(bytes) => Ok(Checksum { algorithm, value: base64::encode(&bytes) }),
            None => {
                let (header, bytes) = (algorithm.header(), algorithm.bytes());
                let why = format!("The value of {header} is not the base64 of {bytes} bytes.");
                Err(Error::new(Code::InvalidRequest, why))
            }
        }
    }

    /// Takes the one checksum out of the fields of a request, without checking its form.
    pub fn take(fields: Fields) -> Result<Option<Checksum>> {
        let given = Algorithm::ALL.into_iter().zip(fields);
        let mut given = given
            .filter_map(|(algorithm, field)| Some(Checksum { algorithm, value: field.take()? }));
        match (given.next(), given.next()) {
            (first, None) => Ok(first),
            _ => Err(Error::new(Code::InvalidRequest, "A request may have only one checksum.")),
        }
    }

    /// Puts a checksum into the fields of an answer.
    pub fn fill(checksum: Option<&Checksum>, fields: Fields) {
        if let Some(Checksum { algorithm, value }) = checksum {
            *fields[*algorithm as usize - 1] = Some(value.clone());
        }
    }

    /// The checksum of a multipart object, from its parts' checksums and sizes.
    pub fn of_parts(algorithm: Algorithm, full_object: bool, parts: &[(&str, u64)]) -> Checksum {
        let parts =
            parts.iter().map(|(value, size)| (base64::decode(value).unwrap_or_default(), size));
        let Some(crc) = algorithm.crc().filter(|_| full_object) else {
            let (mut hasher, count) = (algorithm.hasher(), parts.len());
            parts.for_each(|(value, _)| hasher.update(&value));
            return Checksum { algorithm, value: format!("{}-{count}", hasher.finish().value) };
        };
        let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        let whole = parts.fold(0, |whole, (value, size)| {
            crc_fast::checksum_combine(crc, whole, number(&value), *size)
        });
        Checksum { algorithm, value: base64::encode(&whole.to_be_bytes()[8 - algorithm.bytes()..]) }
    }

    /// S3's name for what the checksum covers.
    pub fn kind(&self) -> &'static str {
        if self.value.contains('-') { "COMPOSITE" } else { "FULL_OBJECT" }
    }
}
