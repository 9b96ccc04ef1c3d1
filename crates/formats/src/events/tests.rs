//! Reading event files that grow, are damaged or hold tensors.

use std::io::Cursor;

use super::*;

fn record(step: i64, value: Value) -> Vec<u8> {
    let summary = Some(Summary {
        values: vec![value],
    });
    let event = Event {
        step,
        summary,
        ..Event::default()
    }
    .encode_to_vec();
    framed(&event)
}

fn framed(event: &[u8]) -> Vec<u8> {
    let length = (event.len() as u64).to_le_bytes();
    [&length[..], &checksum(&length), event, &checksum(event)].concat()
}

fn tensor(tag: &str, plugin: Option<&str>) -> Value {
    Value {
        tag: tag.to_owned(),
        tensor: Some(Tensor {
            dtype: DT_FLOAT,
            content: 0.25_f32.to_le_bytes().to_vec(),
            ..Tensor::default()
        }),
        metadata: plugin.map(|name| Metadata {
            plugin: Some(Plugin {
                name: name.to_owned(),
            }),
        }),
        ..Value::default()
    }
}

#[test]
fn a_growing_file_yields_each_scalar_once() {
    let simple = Value {
        tag: "loss".to_owned(),
        simple_value: Some(0.1),
        ..Value::default()
    };
    let file = [
        record(1, simple),
        record(2, tensor("epoch_loss", Some("scalars"))),
        record(2, tensor("weights", Some("histograms"))),
        record(3, tensor("epoch_loss", None)),
    ]
    .concat();
    let mut reader = EventReader::default();
    let read = |end| reader.read(Cursor::new(&file[..end]), 100).unwrap();
    let found = (0..=file.len()).flat_map(read);
    let found: Vec<_> = found
        .map(|one| format!("{} {} {}", one.tag, one.step, one.value))
        .collect();
    assert_eq!(
        found,
        ["loss 1 0.1", "epoch_loss 2 0.25", "epoch_loss 3 0.25"]
    );
}

#[test]
fn a_scalar_tensor_of_integers_is_read_and_one_of_another_type_is_counted() {
    let typed = |dtype, content: &[u8], long_integers| {
        let mut value = tensor("count", Some("scalars"));
        value.tensor = Some(Tensor {
            dtype,
            content: content.to_vec(),
            long_integers,
            ..Tensor::default()
        });
        record(1, value)
    };
    let file = [
        typed(DT_INT32, &(-3_i32).to_le_bytes(), vec![]),
        typed(DT_INT64, &[], vec![7]),
        typed(19, &[0; 2], vec![]),
    ];
    let batch = EventReader::default()
        .read_batch(Cursor::new(file.concat()), 100)
        .unwrap();
    let values: Vec<_> = batch.scalars.iter().map(|scalar| scalar.value).collect();
    assert_eq!((values, batch.damaged), (vec![-3.0, 7.0], 1));
}

#[test]
fn the_tensors_that_keras_writes_yield_each_image_and_histogram() {
    let mut images = tensor("masks", Some("images"));
    let strings = ["8", "8", "first", "second"].map(|text| text.as_bytes().to_vec());
    images.tensor.as_mut().unwrap().strings = strings.into();
    let mut weights = tensor("weights", Some("histograms"));
    let buckets = [-1.0, 0.1, 3.0, 0.1, 2.0, 4.0].map(f64::to_le_bytes);
    weights.tensor = Some(Tensor {
        dtype: DT_DOUBLE,
        content: buckets.concat(),
        ..Tensor::default()
    });
    let file = [record(1, images), record(2, weights)].concat();

    let batch = EventReader::default()
        .read_batch(Cursor::new(&file), 100)
        .unwrap();
    let read_again = |item: &Item| {
        let record = &file[usize::try_from(item.offset).unwrap()..];
        let message = &record[HEADER_BYTES..][..usize::from(record[0])];
        assert_eq!(
            content_of(message, item.kind, item.place).as_ref(),
            Some(&item.content)
        );
        String::from_utf8(item.content.clone()).unwrap()
    };
    let histogram = r#"{"min":-1.0,"max":2.0,"limits":[0.1,2.0],"counts":[3.0,4.0]}"#;
    assert_eq!(
        batch.items.iter().map(read_again).collect::<Vec<_>>(),
        ["first", "second", histogram]
    );
}

proptest::proptest! {
    #[test]
    fn arbitrary_bytes_are_read_without_an_error(event: Vec<u8>, rest: Vec<u8>) {
        let file = [framed(&event), rest].concat();
        assert!(EventReader::default().read(Cursor::new(file), 100).is_ok());
    }
}

#[test]
fn a_file_that_is_overwritten_is_read_from_its_start_whatever_its_size() {
    let mut reader = EventReader::default();
    for (steps, is_rewritten) in [
        (&[1][..], false),
        (&[2], true),
        (&[3, 4], true),
        (&[5], true),
    ] {
        let records = steps
            .iter()
            .map(|step| record(*step, tensor("loss", Some("scalars"))));
        let batch = reader
            .read_batch(Cursor::new(Vec::from_iter(records).concat()), 100)
            .unwrap();
        assert_eq!(
            Vec::from_iter(batch.scalars.iter().map(|one| one.step)),
            steps
        );
        assert_eq!(batch.is_rewritten, is_rewritten);
    }
}
