use proptest::prelude::*;
use types::SecretUse;

use super::*;

fn hidden(values: &[&str]) -> Arc<Hidden> {
    let secret = |(number, value): (usize, &&str)| GivenSecret {
        used: SecretUse {
            name: format!("S{number}"),
            variable: "V".to_owned(),
        },
        value: SecretValue::new((*value).to_owned()).unwrap(),
    };
    let secrets: Vec<_> = values.iter().enumerate().map(secret).collect();
    Hidden::new(&secrets).unwrap()
}

fn in_pieces(hidden: &Arc<Hidden>, pieces: &[&[u8]]) -> String {
    let mut stream = HiddenStream::new(Arc::clone(hidden));
    let mut shown: Vec<u8> = pieces.iter().flat_map(|piece| stream.take(piece)).collect();
    shown.extend(stream.finish());
    String::from_utf8_lossy(&shown).into_owned()
}

#[test]
fn a_secret_is_hidden_in_every_form_in_which_programs_print_it() {
    let hidden = hidden(&["p/ss \"w\\rd\"+1", "https://ada:gl%2Fpat99@index/simple"]);
    for (printed, shown) in [
        ("x p/ss \"w\\rd\"+1 y", "x ***S0*** y"),
        (r#"{"a": "p/ss \"w\\rd\"+1"}"#, r#"{"a": "***S0***"}"#),
        ("?q=p%2Fss%20%22w%5Crd%22%2B1&", "?q=***S0***&"),
        ("?q=p%2Fss+%22w%5Crd%22%2B1&", "?q=***S0***&"),
        ("cC9zcyAid1xyZCIrMQ==", "***S0***"),
        ("at https://ada:gl%2Fpat99@index/simple", "at ***S1***"),
        ("login gl/pat99", "login ***S1***"),
        // base64 of ada:gl/pat99, as HTTP sends it: the letters that the user's name has a part in stay.
        ("Basic YWRhOmdsL3BhdDk5", "Basic YWRhOm***S1***"),
        ("nothing to hide", "nothing to hide"),
    ] {
        assert_eq!(hidden.hide(printed), shown);
    }
}

#[test]
fn a_secret_of_several_lines_is_hidden_line_by_line() {
    let hidden = hidden(&["-----BEGIN KEY-----\n  abcdef\nxy\n-----END KEY-----\n"]);
    let printed = "-----BEGIN KEY-----\n  abcdef\nxy\n-----END KEY-----\nend\n";
    let shown = "***S0***\n  ***S0***\nxy\n***S0***\nend\n";
    assert_eq!(hidden.hide(printed), shown);
}

#[test]
fn what_is_short_is_not_looked_for_and_debug_tells_nothing() {
    let used = SecretUse {
        name: "S".to_owned(),
        variable: "V".to_owned(),
    };
    let value = SecretValue::new("1".to_owned()).unwrap();
    assert!(Hidden::new(&[GivenSecret { used, value }]).is_none());
    assert!(Hidden::new(&[]).is_none());
    let text = format!("{:?}", HiddenStream::new(hidden(&["hunter2"])));
    assert!(!text.contains("hunter"), "{text}");
}

#[test]
fn output_that_breaks_off_within_a_secret_shows_none_of_it() {
    let hidden = hidden(&["correct horse"]);
    assert_eq!(in_pieces(&hidden, &[b"x correct ho"]), "x ***S0***");
    assert_eq!(in_pieces(&hidden, &[b"x corr", b"ect"]), "x ***S0***");
    assert_eq!(in_pieces(&hidden, &[b"x corr"]), "x corr");
    // A line's end is the end of that: nothing is held back behind it.
    let mut stream = HiddenStream::new(hidden);
    assert_eq!(stream.take(b"x correct\n"), b"x correct\n");
    assert_eq!(stream.take(b"c"), b"");
    assert_eq!(stream.take(b"at"), b"cat");
}

proptest! {
    /// Few letters, so that secrets begin in each other and in what is around them.
    #[test]
    fn pieces_cut_anywhere_show_what_the_whole_shows(
        values in prop::collection::vec("[ab]{6,12}", 1..4),
        text in "([ab]{0,40}\n?){0,6}",
        cuts in prop::collection::vec(0_usize..200, 0..8),
    ) {
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        let hidden = hidden(&values);
        // The end of a line, so that nothing is left in the middle of a secret.
        let text = format!("{text}\n");
        let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(text.len())).collect();
        cuts.extend([0, text.len()]);
        cuts.sort_unstable();
        let pieces: Vec<&[u8]> = cuts.windows(2).map(|pair| &text.as_bytes()[pair[0]..pair[1]]).collect();
        let shown = in_pieces(&hidden, &pieces);
        prop_assert_eq!(&shown, &hidden.hide(&text));
        for value in values {
            prop_assert!(!shown.contains(value));
        }
    }
}
