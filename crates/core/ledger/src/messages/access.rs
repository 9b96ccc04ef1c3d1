//! Messages about users, tokens and secrets. Append only: see [`crate::messages`].

catalog! {
    with_lockout(detail, seconds) = "{detail}: locked out for {seconds} s";
    with_secrets(detail, secrets) = "{detail} with {secrets} secrets of their own";
    token_exists(id) = "there is a token {id} already";
    invalid_join_token() = "a join token needs at least one use and an end in the future";
    join_token_created(id, uses, duration) = "{id}: {uses} uses, for {duration}";
    user_token_created(id, user, role) = "{id} for {user} as {role}";
    unknown_token(id) = "there is no token {id}";
    invalid_source(max_source_bytes) = "a source has at most {max_source_bytes} visible ASCII characters";
    bad_user_tokens() = "bad user tokens over HTTP";
    bad_join_tokens() = "bad join tokens";
    unauthenticated_connections() = "connections of strangers";
    entry_refused(times, what, source) = "{times} {what} from {source}";
    shared_secret(name) = "{name}, shared with all members";
    private_secret() = "one of their own";
    not_owner_of_secret(name, owner) = "the shared secret {name} is {owner}'s: they or an admin can change it; without --shared you keep one of your own under that name";
    secret_too_long(name) = "the secret {name} is too long";
    secret_of_other_cluster(name) = "the secret {name} is sealed with the key of another cluster";
    too_many_secrets(user, max_secrets_of_user) = "{user} has {max_secrets_of_user} secrets already: remove some with `muster secret rm`";
    secret_store_full(max_all_bytes) = "the cluster keeps {max_all_bytes} MiB of secrets, and that is all it does: remove some with `muster secret rm`";
    unknown_shared_secret(name) = "there is no shared secret {name}";
    secret_is_shared(name) = "{name} is a shared secret: `muster secret rm {name} --shared` removes it for all members";
    unknown_private_secret(user, name) = "{user} has no secret {name}";
    user_token_expired() = "a user token needs an end in the future";
    too_many_user_tokens(max_user_tokens) = "there are {max_user_tokens} user tokens already: revoke some, `muster user` lists them";
    until_revoked() = "until revoked";
    valid_for(duration) = "for {duration}";
    user_token_issued(id, user, role, life) = "{id} for {user} as {role}, {life}";
    user_has_no_token(user) = "{user} has no token: `muster user` lists who has";
    user_removed(user, names) = "{user}: {names}";
    too_many_token_uses(max_uses) = "at most {max_uses} uses are noted at once";
    secret_missing(name, user) = "there is no secret {name} that {user} may use: `muster secret set {name}` makes one, `muster secret ls` lists them";
    secret_needs_reset(name) = "the secret {name} was sealed with the key of the cluster from which this one was restored: set it again with `muster secret set {name}`";
}
