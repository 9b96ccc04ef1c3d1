//! `muster secret ls`.

use api::SecretView;

use super::amounts::ago;
use super::look::Look;
use super::sheet::{Sheet, cell};

/// The table of secrets.
pub(crate) fn secrets(secrets: &[SecretView], look: &Look) -> String {
    if secrets.is_empty() {
        return "no secrets: `muster secret set NAME` stores one\n".to_owned();
    }
    let mut sheet = Sheet::new(&["SECRET", "FOR", "SET", "BY", "LAST USED"], look);
    for secret in secrets {
        let used = match (secret.used_at, &secret.used_by, &secret.used_for) {
            (Some(at), Some(by), Some(id)) => format!("{} by {by}, {id}", ago(look.now_ms, at)),
            _ => "never".to_owned(),
        };
        sheet.row(vec![
            cell(&secret.name),
            cell(if secret.shared { "all members" } else { "you" }),
            cell(match secret.is_lost {
                true => "must be set again".to_owned(),
                false => ago(look.now_ms, secret.set_at),
            }),
            cell(&secret.set_by),
            cell(used),
        ]);
    }
    let mut text = sheet.text();
    if secrets.iter().any(|secret| secret.is_lost) {
        text.push_str(
            "\nthe cluster was restored as a new one, which cannot decrypt the old one's secrets\n",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_tell_whose_they_are_and_when_they_were_used() {
        let secret = |name: &str, shared, is_lost, used_at: Option<u64>| SecretView {
            name: name.into(),
            shared,
            set_by: "ada@a".into(),
            set_at: 0,
            used_by: used_at.map(|_| "eve@b".into()),
            used_at,
            used_for: used_at.map(|_| "4h1s9kq2".into()),
            is_lost,
        };
        let all = [
            secret("HF_TOKEN", false, false, Some(3_600_000)),
            secret("INDEX", true, true, None),
        ];
        let text = secrets(&all, &Look::plain_at(7_200_000));
        let expected = "\
SECRET    FOR          SET                BY     LAST USED
HF_TOKEN  you          2 h ago            ada@a  1 h ago by eve@b, 4h1s9kq2
INDEX     all members  must be set again  ada@a  never

the cluster was restored as a new one, which cannot decrypt the old one's secrets
";
        assert_eq!(text, expected, "\n{text}");
    }
}
