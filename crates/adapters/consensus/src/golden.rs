//! Bytes that are stored or sent never change: a failure here is a change of format, to be made as a
//! new variant instead.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, Membership};
use types::{LogIndex, codec};

use crate::generation::{self, Stamp};
use crate::log_store::golden_records;
use crate::raft_types::{
    Proposal, RaftEntry, RaftLogId, RaftMembership, RaftSnapshotMeta, RaftVote, Replica,
};
use crate::stamped::Envelope;
use crate::wire::{AppendResponse, Request, Response};

const STAMP: Stamp = Stamp { number: 3, mark: 9 };

fn replica(name: &str) -> Replica {
    Replica(name.parse().unwrap())
}

fn vote() -> RaftVote {
    RaftVote::new(3, replica("abc"))
}

fn entry() -> RaftEntry {
    RaftEntry {
        log_id: RaftLogId::new_term_index(2, 7),
        payload: EntryPayload::Normal(Proposal(Bytes::from_static(b"data"))),
    }
}

fn hash(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..16].to_owned()
}

#[test]
fn stored_and_sent_bytes_are_those_of_version_1() {
    let append = Request::Append(AppendEntriesRequest {
        vote: vote(),
        prev_log_id: Some(RaftLogId::new_term_index(1, 6)),
        entries: vec![entry()],
        leader_commit: None,
    });
    let found: Vec<_> = golden_records(vote(), &entry())
        .into_iter()
        .chain(generation::golden_records("abc".parse().unwrap()))
        .chain([
            ("append", append.encode().to_vec()),
            (
                "pre-vote",
                Request::PreVote(VoteRequest::new(vote(), None).into())
                    .encode()
                    .to_vec(),
            ),
            ("read index", Request::ReadIndex.encode().to_vec()),
            (
                "appended",
                Response::Append(AppendResponse::Success).encode().to_vec(),
            ),
            ("index", Response::ReadIndex(LogIndex(9)).encode().to_vec()),
            ("failed", Response::Failed("why".into()).encode().to_vec()),
            ("fitness", Request::Fitness.encode().to_vec()),
            (
                "state hash",
                Request::StateHash { index: 9 }.encode().to_vec(),
            ),
            (
                "reverted",
                Request::Reverted {
                    vote: vote(),
                    acknowledged: 9,
                }
                .encode()
                .to_vec(),
            ),
            (
                "fit",
                Response::Fitness {
                    roomy: true,
                    sync_micros: 9,
                }
                .encode()
                .to_vec(),
            ),
            ("hash", Response::StateHash(Some([5; 32])).encode().to_vec()),
            ("stopping", Response::Stopping.encode().to_vec()),
            (
                "envelope",
                codec::encode(&Envelope::V1 {
                    stamp: STAMP,
                    message: Bytes::from_static(b"data"),
                }),
            ),
            (
                "stale",
                codec::encode(&Envelope::Stale {
                    stamp: STAMP,
                    refused: STAMP,
                    seen: STAMP,
                }),
            ),
        ])
        .map(|(name, bytes)| format!("{name} {} {}", bytes.len(), hash(&bytes)))
        .collect();
    assert_eq!(found, EXPECTED);
}

const EXPECTED: [&str; 21] = [
    "entry 73 67ddd40551c8e19d",
    "owner 20 ecb45894f940159d",
    "vote 38 f81530160d201bd9",
    "committed 25 f9dce578c9a9e9fc",
    "purged 57 b97be393e99dbb15",
    "generation 25 8653367b257d4390",
    "seen 44 c33579f07db8334d",
    "append 88 a857b77877052055",
    "pre-vote 32 7f9d7a38d969373b",
    "read index 9 ea9c27e2f383b618",
    "appended 13 ca165d26a15907fc",
    "index 17 bf5061602dfe7de9",
    "failed 20 2c687e16fde04358",
    "fitness 9 bfe634d333981c8c",
    "state hash 17 38799c340efcf2fc",
    "reverted 38 8b6e9fcd0cf19b71",
    "fit 18 0853496237fca9ff",
    "hash 42 df602272e005fbe3",
    "stopping 9 71276d091e2e0a90",
    "envelope 37 a6e247a2e21bc527",
    "stale 57 4bd62822e6b5c907",
];

/// Compares the bytes after the codec's header with what the releases' openraft, 0.10.0-alpha.37, encodes.
#[track_caller]
fn assert_payload(value: &impl serde::Serialize, expected: &str) {
    let bytes = codec::encode(value);
    let payload = bytes[codec::HEADER_BYTES..].iter();
    let found: String = payload.map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(found, expected);
}

#[test]
fn elections_and_transfers_are_sent_as_in_the_releases() {
    let id = Some(entry().log_id);
    let request = VoteRequest {
        vote: vote(),
        last_log_id: id,
        leadership_transfer_from: Some(RaftVote::new_committed(2, replica("def"))),
    };
    assert_payload(
        &Request::Vote(request.into()),
        "01000000030000000000000001030000000000000061626300010200000000000000070000000000000001",
    );
    assert_payload(
        &Response::Vote(VoteResponse::new(vote(), id, true)),
        "01000000030000000000000001030000000000000061626300010102000000000000000700000000000000",
    );
    assert_payload(
        &Request::TransferLeader(TransferLeaderRequest::new(vote(), replica("def"), id)),
        "030000000300000000000000010300000000000000616263000300000000000000646566010200000000000000070000\
         0000000000",
    );
    assert_payload(
        &Response::TransferLeader(Err(TransferLeaderError::VoteChanged {
            expected: vote(),
            actual: vote(),
        })),
        "020000000100000000000000030000000000000001030000000000000061626300030000000000000001030000000000\
         000061626300",
    );
    assert_payload(
        &Response::TransferLeader(Err(TransferLeaderError::LogNotFlushed {
            expected: id,
            actual: None,
        })),
        "020000000100000001000000010200000000000000070000000000000000",
    );
}

#[test]
fn replication_is_answered_as_in_the_releases() {
    assert_payload(
        &Response::Append(AppendResponse::PartialSuccess(Some(entry().log_id))),
        "00000000010000000102000000000000000700000000000000",
    );
    assert_payload(
        &Response::Append(AppendResponse::Conflict),
        "0000000002000000",
    );
    assert_payload(
        &Response::Append(AppendResponse::HigherVote(vote())),
        "0000000003000000030000000000000001030000000000000061626300",
    );
    assert_payload(
        &Response::SnapshotInstalled(SnapshotResponse::new(vote())),
        "07000000030000000000000001030000000000000061626300",
    );
}

#[test]
fn memberships_are_stored_as_in_the_releases() {
    let log_id = entry().log_id;
    let with = |payload| RaftEntry { log_id, payload };
    let voters = vec![[replica("abc")].into(), [replica("def")].into()];
    let joint = Membership::new_with_defaults(voters, [replica("ghi")]);
    assert_payload(
        &with(EntryPayload::Blank),
        "0200000000000000070000000000000000000000",
    );
    assert_payload(
        &with(EntryPayload::Membership(joint.clone())),
        "020000000000000007000000000000000200000002000000000000000100000000000000030000000000000061626301\
         000000000000000300000000000000646566030000000000000003000000000000006162630300000000000000646566\
         0300000000000000676869",
    );
    assert_payload(
        &RaftSnapshotMeta {
            last_log_id: Some(log_id),
            last_membership: RaftMembership::new(Some(log_id), joint),
        },
        "010200000000000000070000000000000001020000000000000007000000000000000200000000000000010000000000\
         000003000000000000006162630100000000000000030000000000000064656603000000000000000300000000000000\
         616263030000000000000064656603000000000000006768690000000000000000",
    );
}
