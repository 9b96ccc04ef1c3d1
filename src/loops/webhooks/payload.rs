//! The request body for each chat service. They differ in where the text goes, and in which other fields they accept.

use reqwest::Url;
use serde_json::{Value, json};

/// Discord rejects a longer `content`.
const DISCORD_MAX_CHARACTERS: usize = 2_000;

/// Adapts a message with a `text` field to the service at `url`. Any other receiver gets it unchanged.
pub(super) fn for_receiver(url: &str, mut message: Value) -> Value {
    let Ok(url) = Url::parse(url) else {
        return message; // Sending it reports the error.
    };
    let host = url.host_str().unwrap_or_default();
    let is_in = |domain: &&str| {
        host.strip_suffix(domain)
            .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    let text = message["text"].as_str().unwrap_or_default().to_owned();

    // With `/slack` appended, Discord reads `text`.
    if ["discord.com", "discordapp.com"].iter().any(is_in)
        && !url.path().trim_end_matches('/').ends_with("/slack")
    {
        return json!({"content": discord_text(&text), "allowed_mentions": {"parse": []}});
    }
    if host == "chat.googleapis.com" {
        return json!({"text": text});
    }
    // Other workflows on these hosts may read muster's own fields, so the card for Teams is added to them.
    if ["logic.azure.com", "api.powerplatform.com"]
        .iter()
        .any(is_in)
    {
        // Unlike a TextBlock, a TextRun is not Markdown.
        let body =
            json!([{"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text}]}]);
        message["type"] = json!("message");
        message["attachments"] = json!([{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {"type": "AdaptiveCard", "version": "1.2", "body": body},
        }]);
    }
    message
}

/// Escapes Markdown, so that a name such as `lr_1e-3_bs_64` is displayed as it is.
fn discord_text(text: &str) -> String {
    let escaped = text.chars().flat_map(|character| {
        let backslash = "\\*_~`|[#".contains(character).then_some('\\');
        backslash.into_iter().chain([character])
    });
    escaped.take(DISCORD_MAX_CHARACTERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message() -> Value {
        json!({"kind": "budget", "text": "lr_1 of @everyone"})
    }

    #[test]
    fn discord_gets_content_that_mentions_nobody_and_fits_its_limit() {
        let url = "https://discord.com/api/webhooks/1/a";
        let expected = json!({"content": "lr\\_1 of @everyone", "allowed_mentions": {"parse": []}});
        assert_eq!(for_receiver(url, message()), expected);
        let long = for_receiver(url, json!({"text": "é".repeat(3_000)}));
        assert_eq!(long["content"], "é".repeat(2_000));
    }

    #[test]
    fn google_chat_gets_no_unknown_field() {
        let body = for_receiver(
            "https://chat.googleapis.com/v1/spaces/a/messages?key=b",
            message(),
        );
        assert_eq!(body, json!({"text": "lr_1 of @everyone"}));
    }

    #[test]
    fn teams_gets_a_card_beside_the_usual_fields() {
        for url in [
            "https://prod-1.westus.logic.azure.com:443/workflows/a",
            "https://a.environment.api.powerplatform.com/b",
        ] {
            let body = for_receiver(url, message());
            let card = &body["attachments"][0]["content"];
            assert_eq!(card["body"][0]["inlines"][0]["text"], body["text"]);
            assert_eq!(
                (&card["type"], &body["kind"]),
                (&json!("AdaptiveCard"), &json!("budget"))
            );
        }
    }

    #[test]
    fn other_receivers_get_the_message_unchanged() {
        for url in [
            "https://hooks.slack.com/services/a",
            "https://discord.com/api/webhooks/1/a/slack",
            "https://notdiscord.com/a",
        ] {
            assert_eq!(for_receiver(url, message()), message(), "{url}");
        }
    }
}
