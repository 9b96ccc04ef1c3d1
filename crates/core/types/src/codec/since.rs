//! Fields and enum variants that exist from a data level on.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::{DATA_LEVEL, OLDEST_LEVEL};

thread_local! {
    /// The level of the record that is being encoded or decoded: serde has no way to pass context to a field.
    static CURRENT: Cell<u32> = const { Cell::new(OLDEST_LEVEL) };
}

/// Runs `work` at `level`. Also returns the level that it needed, which is higher if encoding gave up.
pub(super) fn at_level<T>(level: u32, work: impl FnOnce() -> T) -> (T, u32) {
    let outer = CURRENT.replace(level);
    let result = work();
    (result, CURRENT.replace(outer))
}

/// Aborts an encoding whose level is too low; the codec starts again at `LEVEL`.
fn require<const LEVEL: u32, E: ser::Error>() -> Result<(), E> {
    const { assert!(OLDEST_LEVEL < LEVEL && LEVEL <= DATA_LEVEL) };
    if CURRENT.get() >= LEVEL {
        return Ok(());
    }
    CURRENT.set(LEVEL);
    Err(E::custom("the value needs a higher data level"))
}

/// A field that was added at `LEVEL`. In records of a lower level it takes no bytes and has its default value, which
/// must therefore never change. In JSON it is a plain `T` that may be absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Since<const LEVEL: u32, T>(pub T);

impl<const LEVEL: u32, T> Deref for Since<LEVEL, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<const LEVEL: u32, T> DerefMut for Since<LEVEL, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<const LEVEL: u32, T: Serialize + Default + PartialEq> Serialize for Since<LEVEL, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            if CURRENT.get() < LEVEL && self.0 == T::default() {
                return serializer.serialize_unit();
            }
            require::<LEVEL, S::Error>()?;
        }
        self.0.serialize(serializer)
    }
}

impl<'de, const LEVEL: u32, T: Deserialize<'de> + Default> Deserialize<'de> for Since<LEVEL, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Ok(Self(Option::deserialize(deserializer)?.unwrap_or_default()));
        }
        if CURRENT.get() < LEVEL {
            return Ok(Self::default());
        }
        T::deserialize(deserializer).map(Self)
    }
}

/// Marks an enum variant that was appended at `LEVEL`. It takes no bytes, and raises the level of any record that
/// contains it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requires<const LEVEL: u32>;

impl<const LEVEL: u32> Serialize for Requires<LEVEL> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            require::<LEVEL, S::Error>()?;
        }
        serializer.serialize_unit()
    }
}

impl<'de, const LEVEL: u32> Deserialize<'de> for Requires<LEVEL> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() && CURRENT.get() < LEVEL {
            return Err(de::Error::custom("the variant is newer than its record"));
        }
        <()>::deserialize(deserializer).map(|()| Self)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::{decode, encode, is_record, level_of};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Extended {
        id: u32,
        tags: Since<8, Vec<u8>>,
        name: String,
    }

    fn extended(tags: Vec<u8>) -> Extended {
        Extended {
            id: 1,
            tags: Since(tags),
            name: "a".to_owned(),
        }
    }

    #[test]
    fn an_unused_field_leaves_the_bytes_unchanged() {
        let old = encode(&(1_u32, "a"));
        assert_eq!(encode(&extended(vec![])), old);
        assert_eq!(decode::<Extended>(&old, 100).unwrap(), extended(vec![]));
    }

    #[test]
    fn a_new_variant_raises_the_level_of_its_record() {
        assert_eq!(level_of(&encode(&None::<Requires<8>>)), 7);
        let new = encode(&Some(Requires::<8>));
        assert_eq!(level_of(&new), 8);
        assert!(decode::<Option<Requires<8>>>(&new, 100).is_ok());
        assert!(decode::<Option<Requires<8>>>(&encode(&Some(())), 100).is_err());
    }

    #[test]
    fn a_changed_version_byte_is_damage() {
        for (mut bytes, other) in [(encode(&()), 2), (encode(&Requires::<8>), 1)] {
            assert!(is_record(&bytes));
            bytes[0] = other;
            assert!(!is_record(&bytes) && decode::<()>(&bytes, 100).is_err());
        }
    }

    #[test]
    fn json_has_the_plain_value_and_may_omit_it() {
        let read = |text| serde_json::from_str::<Extended>(text).unwrap();
        assert_eq!(read(r#"{"id":1,"name":"a"}"#), extended(vec![]));
        let text = r#"{"id":1,"tags":[2],"name":"a"}"#;
        assert_eq!(serde_json::to_string(&read(text)).unwrap(), text);
    }

    proptest! {
        #[test]
        fn mixed_values_round_trip_at_the_lowest_level(tags in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..2), 0..4)) {
            let level = if tags.iter().all(Vec::is_empty) { 7 } else { 8 };
            let values: Vec<_> = tags.into_iter().map(extended).collect();
            let bytes = encode(&values);
            prop_assert_eq!(level_of(&bytes), level);
            prop_assert_eq!(decode::<Vec<Extended>>(&bytes, 1_000).unwrap(), values);
        }
    }
}
