use super::*;
use base::Random;

/// The same two records as kafka-python 3.0 encodes them with each codec.
const FROM_PYTHON: [&str; 5] = [
    "00000000000000000000008400000000026d2b95ea00000000000100000000000003e800000000000003e8ffffffff\
     ffffffffffffffffffff000000029401000000026b7861616161616161616161616161616161616161616161616161\
     616161616161616161616161616161616161616161616161616161616161616161616104026802310268010c001302\
     010100",
    "00000000000000000000005f00000000021636544500010000000100000000000003e800000000000003e8ffffffff\
     ffffffffffffffffffff000000021f8b080089282f6b02ff9bc2c8c0c0c0945d9148016061ca603264ca60e4611066\
     6264640000a4cba48b53000000",
    "0000000000000000000000630000000002a32a50f200020000000100000000000003e800000000000003e8ffffffff\
     ffffffffffffffffffff0000000282534e415050590000000001000000010000001e53209401000000026b7861ea01\
     003804026802310268010c001302010100",
    "00000000000000000000006600000000025935d00600030000000100000000000003e800000000000003e8ffffffff\
     ffffffffffffffffffff0000000204224d1868405300000000000000d41e0000009f9401000000026b7861010028f0\
     0004026802310268010c00130201010000000000",
    "0000000000000000000000580000000002643e042700040000000100000000000003e800000000000003e8ffffffff\
     ffffffffffffffffffff0000000228b52ffd2053f50000c09401000000026b786104026802310268010c0013020101\
     00010090c011",
];

fn unhex(text: &str) -> Bytes {
    hex_simd::decode_to_vec(text).unwrap().into()
}

fn sample() -> Vec<Record> {
    let first = Record {
        offset: 0,
        timestamp_ms: 1000,
        key: Some("k".into()),
        value: Some("a".repeat(60).into()),
        headers: vec![("h".into(), Some("1".into())), ("h".into(), None)],
    };
    vec![first, Record { offset: 1, timestamp_ms: 990, ..Record::default() }]
}

fn decode(bytes: Bytes) -> Result<Vec<Record>, BatchError> {
    Batch::parse(bytes)?.records(0)?.collect()
}

#[test]
fn batches_of_another_client_are_read_in_every_codec() {
    for (text, compression) in FROM_PYTHON.into_iter().zip(Compression::ALL) {
        assert_eq!(Batch::parse(unhex(text)).unwrap().compression(), compression);
        assert_eq!(decode(unhex(text)), Ok(sample()));
        assert_eq!(decode(Batch::encode(&sample(), compression).bytes().clone()), Ok(sample()));
    }
    let own = Batch::encode(&sample(), Compression::None);
    assert_eq!(own.bytes()[16..], unhex(FROM_PYTHON[0])[16..]);
}

#[test]
fn a_flipped_bit_behind_the_checksum_is_corruption() {
    let good = unhex(FROM_PYTHON[0]);
    for at in 17..good.len() {
        let mut bad = good.to_vec();
        bad[at] ^= 4;
        assert!(matches!(decode(bad.into()), Err(BatchError::Corrupt(_))), "at {at}");
    }
}

#[test]
fn a_bomb_is_refused() {
    let header = |codec: Compression| Batch::encode(&sample(), codec).bytes()[..61].to_vec();
    let block = |codec: Compression| codec.compress(vec![0; 1 << 20]);
    // gzip and zstd may be concatenated, and snappy declares its length: here 1 GiB.
    let bombs = [
        (Compression::Gzip, block(Compression::Gzip).repeat(1000)),
        (Compression::Zstd, block(Compression::Zstd).repeat(1000)),
        (Compression::Snappy, vec![0x80, 0x80, 0x80, 0x80, 4, 0, 0]),
    ];
    for (codec, body) in bombs {
        let bomb = Batch::seal([header(codec), body].concat());
        assert_eq!(bomb.records(0).err(), Some(BatchError::TooLarge), "{codec:?}");
    }
}

#[test]
fn mutated_batches_with_a_valid_checksum_never_panic() {
    let (mut random, mut refused) = (Random::new(7), 0);
    for round in 0..5_000 {
        let mut bytes = unhex(FROM_PYTHON[round % 5]).to_vec();
        for _ in 0..random.between(1, 3) {
            let at = random.between(21, bytes.len() as u64 - 1) as usize;
            bytes[at] = *random.pick(&[0, 1, 0x7f, 0x80, 0xff, bytes[at] ^ 1]).unwrap();
        }
        refused += usize::from(decode(Batch::seal(bytes).bytes().clone()).is_err());
    }
    assert!((1_000..5_000).contains(&refused), "{refused} were refused");
}

#[test]
fn retained_records_keep_their_offsets_and_times() {
    for compression in Compression::ALL {
        let batch = Batch::encode(&sample(), compression);
        let rest = batch.retain(&mut |record| record.key.is_none()).unwrap();
        assert_eq!(decode(rest.bytes().clone()).unwrap(), sample()[1..]);
        assert_eq!((rest.offset_count(), rest.record_count()), (2, 1));
    }
}
