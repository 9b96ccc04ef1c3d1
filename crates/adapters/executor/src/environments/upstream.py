# Reads a package index for the node, as this machine's Python reaches the network: its certificates, proxies, names.
# MUSTER_INDEX_WORDS, since everybody sees arguments and addresses may hold passwords: `["page", URL…]` prints the files of
# a project as JSON; `["file", URL, PATH]` stores a file.
# Exit code 3: there is no such page. 4: nobody answers. 5: an index answers with an error.
import base64, html.parser, http.client, json, netrc, os, shutil, socket, ssl, sys, time, urllib.error, urllib.parse, urllib.request

PATIENCE = 10
RETRY_PAUSES = (0.25, 1, 3)
RETRY_SECONDS = 15
FAILURES = (OSError, ValueError, http.client.HTTPException)


def is_transient(error: BaseException) -> bool:
    """False for a host that does not exist or refuses connections, which pip also skips."""
    if isinstance(error, urllib.error.HTTPError):
        return error.code >= 500 or error.code in (408, 429)
    reason = getattr(error, "reason", error)
    return isinstance(reason, (socket.timeout, ConnectionResetError, http.client.HTTPException))


def retried(work):
    started = time.monotonic()
    for pause in RETRY_PAUSES:
        try:
            return work()
        except FAILURES as error:
            if not is_transient(error) or time.monotonic() - started > RETRY_SECONDS:
                raise
        time.sleep(pause)
    return work()


def netrc_login(host: str) -> str:
    try:
        entry = netrc.netrc(os.environ.get("NETRC")).authenticators(host)
    except (OSError, netrc.NetrcParseError):
        return ""
    return f"{entry[0]}:{entry[2]}" if entry else ""


def open_url(url, accept="*/*"):
    parts = urllib.parse.urlsplit(url)
    headers = {"Accept": accept, "User-Agent": "muster"}
    host = parts.netloc
    login, _, host = host.rpartition("@")
    if login:
        login = urllib.parse.unquote(login if ":" in login else login + ":")
    login = login or netrc_login(parts.hostname or "")
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    trusted = os.environ.get("PIP_TRUSTED_HOST", "").split()
    context = None
    if parts.scheme == "https":
        context = ssl.create_default_context()
        if parts.hostname in trusted or host in trusted:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
    plain = urllib.parse.urlunsplit((parts.scheme, host, parts.path, parts.query, ""))
    request = urllib.request.Request(plain)
    for name, value in headers.items():
        # Not sent on when the answer points elsewhere: a password is for one host.
        request.add_unredirected_header(name, value)
    return urllib.request.urlopen(request, timeout=PATIENCE, context=context)


class Links(html.parser.HTMLParser):
    def __init__(self):
        super().__init__()
        self.files = []

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        if tag == "a" and attributes.get("href"):
            href, _, fragment = attributes["href"].partition("#")
            hashes = dict(part.split("=", 1) for part in fragment.split("&") if "=" in part)
            name = urllib.parse.unquote(urllib.parse.urlsplit(href).path.rsplit("/", 1)[-1])
            metadata = attributes.get("data-core-metadata", attributes.get("data-dist-info-metadata", "false")) != "false"
            self.files.append((name, href, hashes.get("sha256", ""), attributes.get("data-requires-python") or "", "data-yanked" in attributes, metadata))


def files_of(url):
    json_type = "application/vnd.pypi.simple.v1+json"
    with open_url(url, f"{json_type}, text/html;q=0.5") as answer:
        kind = answer.headers.get("Content-Type", "")
        body = answer.read()
        base = answer.geturl()
    if "json" in kind:
        listed = [(f["filename"], f["url"], (f.get("hashes") or {}).get("sha256", ""), f.get("requires-python") or "", bool(f.get("yanked")), bool(f.get("core-metadata") or f.get("dist-info-metadata"))) for f in json.loads(body).get("files", [])]
    else:
        links = Links()
        links.feed(body.decode("utf-8", "replace"))
        listed = links.files
    login = urllib.parse.urlsplit(url).netloc.rpartition("@")[0]
    for name, href, sha256, python, yanked, metadata in listed:
        full = urllib.parse.urlsplit(urllib.parse.urljoin(base, href))
        # A file on the host of its page is behind the same login.
        if login and full.netloc == urllib.parse.urlsplit(base).netloc:
            full = full._replace(netloc=f"{login}@{full.netloc}")
        yield {"filename": name, "url": full.geturl(), "sha256": sha256.lower(), "requires_python": python, "yanked": yanked, "has_metadata": metadata}


def without_login(url):
    parts = urllib.parse.urlsplit(url)
    return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()


def page(urls):
    found, missing, why = [], 0, []
    for url in urls:
        try:
            found.extend(retried(lambda: list(files_of(url))))
        except FAILURES as error:
            if getattr(error, "code", 0) in (403, 404, 410):
                missing += 1
                continue
            why.append(f"{without_login(url)}: {getattr(error, 'reason', error)}")
            if is_transient(error):
                # The files of the other indexes must not pass for all files.
                print(why[-1], file=sys.stderr)
                return 5 if isinstance(error, urllib.error.HTTPError) else 4
    if not found and why:
        print("; ".join(why), file=sys.stderr)
        return 4
    if not found and missing:
        return 3
    json.dump(found, sys.stdout)
    return 0


def download(url: str, path: str) -> None:
    with open_url(url) as answer, open(path, "wb") as out:
        shutil.copyfileobj(answer, out, 1 << 20)
        missing = int(answer.headers.get("Content-Length") or out.tell()) - out.tell()
    if missing > 0:
        raise http.client.IncompleteRead(b"", missing)


def file(url, path):
    try:
        retried(lambda: download(url, path))
    except FAILURES as error:
        print(f"{without_login(url)}: {getattr(error, 'reason', error)}", file=sys.stderr)
        return 5 if is_transient(error) else 4
    return 0


words = json.loads(os.environ.pop("MUSTER_INDEX_WORDS"))
sys.exit(page(words[1:]) if words[0] == "page" else file(*words[1:3]))
