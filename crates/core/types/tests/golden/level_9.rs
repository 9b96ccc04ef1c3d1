//! Records with their origin, and media.

use types::codec::{Requires, Since};
use types::{
    AttemptToken, BlobHash, ExperimentId, Incarnation, LogIndex, Media, MediaContent, MediaKind,
    Record, RecordBody, RecordOrigin, Source, Timestamp,
};

use super::hold;

#[test]
fn records_of_level_9() {
    let (path, hash) = ("a".to_owned(), BlobHash([1; 32]));
    let contents = [
        MediaContent::Inline("{}".to_owned()),
        MediaContent::Url("s3://b".to_owned()),
        MediaContent::File {
            path: path.clone(),
            hash,
        },
        MediaContent::Summary {
            path,
            offset: 2,
            place: (3, 4),
            hash,
            bytes: 5,
        },
    ];
    let sources = [Source::Printed, Source::File, Source::Api, Source::Client];
    let attempt = Some(AttemptToken {
        incarnation: Incarnation(1),
        experiment: ExperimentId::from_bits(2),
        attempt: 3,
        placed_at: LogIndex(4),
    });
    let record = |((kind, _), (content, source))| {
        let media = Media {
            kind,
            title: "t".to_owned(),
            series: "s".to_owned(),
            step: Some(-1),
            caption: "c".to_owned(),
            content,
        };
        Record {
            sequence: 6,
            at: Timestamp(7),
            body: RecordBody::Media(Requires, Box::new(media)),
            origin: Since(RecordOrigin { source, attempt }),
        }
    };
    let variants = std::iter::zip(contents, sources).cycle();
    let records: Vec<_> = MediaKind::ALL
        .into_iter()
        .take(8)
        .zip(variants)
        .map(record)
        .collect();
    hold(&[("records-9", records)]);

    let last = types::MetricPoint {
        name: "loss".to_owned(),
        step: 5,
        value_bits: 0.5_f64.to_bits(),
    };
    hold(&[("kept-rows-9", RecordBody::KeptRows(Requires, last))]);
}
