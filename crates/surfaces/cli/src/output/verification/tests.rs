use api::{Attestation, Difference, VerifiedOutput};

use super::*;

fn run(id: &str, node: &str) -> VerifiedRun {
    VerifiedRun {
        id: id.into(),
        name: "digits <1>".into(),
        submitted_by: "ana@n1".into(),
        attempt: 1,
        nodes: vec![node.into()],
        started_at: Some(1_000),
        ..VerifiedRun::default()
    }
}

fn signed() -> SignedVerification {
    let metric = VerifiedMetric {
        name: "loss".into(),
        verdict: "within-tolerance".into(),
        original_points: 3,
        repeat_points: 3,
        original_last: "0.5".into(),
        repeat_last: "0.5000001".into(),
        greatest_difference: "0.0000001".into(),
        greatest_at_step: Some(2),
        first_different_step: Some(2),
        ..VerifiedMetric::default()
    };
    let output = VerifiedOutput {
        path: "</script>.pt".into(),
        verdict: "identical".into(),
        original: "ab".repeat(32),
        repeat: "ab".repeat(32),
        ..VerifiedOutput::default()
    };
    let verification = Verification {
        version: 1,
        verdict: "within-tolerance".into(),
        summary: "1 of 2 metrics and outputs are within tolerance".into(),
        original: run("0a1b2c3d", "n1"),
        repeat: run("9z8y7x6w", "n2"),
        metrics: vec![metric],
        outputs: vec![output],
        differences: vec![Difference {
            what: "machines".into(),
            original: "n1".into(),
            repeat: "n2".into(),
        }],
        ..Verification::default()
    };
    let signature = Attestation {
        node: "12D3KooWnode".into(),
        name: "n1".into(),
        signature: "00".into(),
    };
    SignedVerification {
        verification,
        signature,
    }
}

#[test]
fn the_text_says_the_verdict_first_and_all_that_led_to_it() {
    let text = verification(&signed().verification, &Look::plain_at(0));
    let expected = "\
within-tolerance: 1 of 2 metrics and outputs are within tolerance

original    0a1b2c3d, attempt 1 on n1, started 1970-01-01T00:00:01.000Z, submitted by ana@n1
repetition  9z8y7x6w, attempt 1 on n2, started 1970-01-01T00:00:01.000Z, submitted by ana@n1

METRIC  VERDICT           POINTS  LAST  REPEATED   MAX DIFFERENCE       NOTE
loss    within-tolerance  3       0.5   0.5000001  0.0000001 at step 2

OUTPUT        VERDICT    ORIGINAL      REPETITION
</script>.pt  identical  abababababab  abababababab

OTHER DIFFERENCE  ORIGINAL  REPETITION
machines          n1        n2
";
    let text: Vec<&str> = text.lines().map(str::trim_end).collect();
    let expected: Vec<&str> = expected.lines().collect();
    assert_eq!(text, expected);
}

#[test]
fn the_page_holds_what_was_signed_and_nothing_of_it_leaves_its_place() {
    let signed = signed();
    let page = verification_page(&signed);
    let (shown, rest) = page.split_once(VERIFICATION_MARK).unwrap();
    assert!(shown.contains("digits &lt;1&gt;"), "{shown}");
    assert!(shown.contains("&lt;/script&gt;.pt"), "{shown}");
    let (json, end) = rest.split_once("</script>").unwrap();
    assert_eq!(end, "\n</html>\n");
    assert_eq!(
        serde_json::from_str::<SignedVerification>(json).unwrap(),
        signed
    );
    assert_eq!(verification_page(&signed), page);
}
