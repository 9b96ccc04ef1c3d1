//! Messages about instances and budgets. Append only: see [`crate::messages`].

catalog! {
    spot(offer) = "{offer}, spot";
    per_day() = "a day";
    per_month() = "a month";
    scale_policy_changed(instances, hourly, daily, monthly) = "at most {instances} machines, {hourly}, {daily}, {monthly}";
    unknown_instance(instance) = "there is no machine {instance}";
    instance_busy(id) = "{id} runs something";
    instance_already_joined(id) = "{id} has become a member meanwhile: it is emptied first";
    not_a_member(node) = "{node} is no member";
    instance_wanted(provider_id, id) = "{provider_id} is {id}, which is wanted";
    instance_reaped(provider_id, provider, reason) = "{provider_id} at {provider}: {reason}";
    with_cost(detail, cost) = "{detail}; it cost {cost}";
    invalid_quiet_hours() = "quiet hours are hours of the day: 0 to 23, UTC";
    invalid_user_share() = "the part of one user is at most 100 percent";
    unknown_budget_queue(unknown) = "there is no queue {unknown}";
    no_spending_limit(of) = "no limit {of}";
    spending_limit(sum, of) = "{sum} {of}";
    too_many_providers(max_providers) = "at most {max_providers} providers are remembered";
    too_many_offers(provider, offers, max_offers) = "{provider} has {offers} offers: name at most {max_offers} in its settings";
    too_many_prices(max_prices) = "a table has at most {max_prices} prices";
    prices_changed(prices) = "{prices} prices";
    budget_already_noted() = "it was said already";
    day() = "day";
    month() = "month";
    spent_of(spent, limit) = "{spent} of {limit}";
    budget_exceeded(name, sums) = "all machines have ended, and the {name}'s budget for them is passed: {sums}";
    budget_spent(percent, name, sums) = "{percent} % of the {name}'s budget for machines is spent: {sums}";
    with_excess(text, over) = "{text}, {over} too much";
    scaling_paused(by) = "no machines are rented for now: {by} said so";
    instance_requested(id, offer, price_microdollars_per_hour, reason) = "{id}: {offer} at {price_microdollars_per_hour} an hour: {reason}";
    offer(name, provider) = "{name} of {provider}";
    in_zone(text, zone) = "{text} in {zone}";
    instance_limit(max_instances, live) = "the cluster may rent {max_instances} machines at once and has {live}";
    gpu_limit(name, gpus, max_gpus) = "with {name} there were {gpus} rented GPUs, and {max_gpus} are allowed";
    per_hour() = "an hour";
    today() = "today";
    this_month() = "this month";
    over_budget(machines, sum, when, limit) = "{machines} rented machines came to {sum} {when}, with what it takes to end them, and {limit} are allowed";
    provider_failing(failures, provider, reason) = "the last {failures} machines of {provider} never became members: {reason}";
    provider_on_trial(failures, provider, id) = "the last {failures} machines of {provider} never became members, and {id} is tried first";
}
