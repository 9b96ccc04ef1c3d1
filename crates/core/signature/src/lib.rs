//! Verification of node signatures and certificate fingerprints. It needs no private key and no network stack, so
//! clients use it too.

use libp2p_identity::{PeerId, PublicKey};
use sha2::{Digest as _, Sha256};
use types::NodeId;

/// Multihash code of "the bytes themselves": an ed25519 `PeerId` holds its whole public key.
const IDENTITY_MULTIHASH: u64 = 0;

/// Whether `node` signed `bytes`: its public key is inside its id.
#[must_use]
pub fn verify(node: &NodeId, bytes: &[u8], signature: &[u8]) -> bool {
    let Ok(peer) = node.as_str().parse::<PeerId>() else {
        return false;
    };
    if peer.as_ref().code() != IDENTITY_MULTIHASH {
        return false;
    }
    PublicKey::try_decode_protobuf(peer.as_ref().digest())
        .is_ok_and(|key| key.verify(bytes, signature))
}

/// SHA-256 of a DER certificate: `sha256:` and 64 hexadecimal digits.
#[must_use]
pub fn fingerprint(certificate: &[u8]) -> String {
    format!("sha256:{}", to_hex(&Sha256::digest(certificate)))
}

/// Encodes bytes as lower-case hexadecimal digits.
#[must_use]
pub fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Decodes hexadecimal digits; `None` if the text is anything else.
#[must_use]
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    if !text.is_ascii() || !text.len().is_multiple_of(2) {
        return None;
    }
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).ok())
        .collect()
}
