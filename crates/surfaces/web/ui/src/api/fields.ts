// The search language of `GET /experiments`.

export function quote(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** A column such as `metrics.val loss`, quoted where the parser needs it. */
export function field(name: string): string {
  const dot = name.indexOf(".") + 1;
  return /^[\w./:*-]+$/.test(name) ? name : `${name.slice(0, dot)}"${name.slice(dot).replaceAll('"', '""')}"`;
}

/** `metrics.loss` without its prefix. */
export function shortName(name: string): string {
  return name.slice(name.indexOf(".") + 1);
}

/** What the user typed: a condition if it compares a field, otherwise part of a name or an id. */
export function condition(text: string): string {
  if (/^[(\s]*(not\s+)?[(\s]*[a-z]+(\.\S.*?)?(\s*(=|!=|<|>)|\s+(i?like|in|not in|is)\s*['("n])/i.test(text))
    return text;
  return `name ilike ${quote(`%${text}%`)} or id = ${quote(text)}`;
}
