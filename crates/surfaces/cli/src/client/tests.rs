use super::*;
use crate::retry::while_unavailable;
use crate::terminal::Terminal;
use crate::test_node::{Answer, TestNode};

#[tokio::test]
async fn a_request_goes_over_the_socket_and_its_answer_comes_back() {
    let node = TestNode::serve(|_, _| Answer::new(200, r#"{"a":1}"#));
    let answer = node.client().get("/nodes?x=1").await.unwrap();
    assert_eq!(answer, r#"{"a":1}"#);
    let seen = &node.seen()[0];
    assert_eq!(seen.line, "GET /api/v1/nodes?x=1");
    assert_eq!(seen.header("host"), Some("localhost"));
    assert_eq!(seen.header("authorization"), None);
}

#[tokio::test]
async fn a_stale_read_says_so() {
    let node = TestNode::serve(|_, _| Answer::new(200, "{}"));
    let mut client = node.client();
    client.stale = true;
    client.get("/nodes").await.unwrap();
    client.get("/ledger?limit=1").await.unwrap();
    let lines: Vec<String> = node.seen().into_iter().map(|seen| seen.line).collect();
    assert_eq!(
        lines,
        [
            "GET /api/v1/nodes?consistency=stale",
            "GET /api/v1/ledger?limit=1&consistency=stale"
        ]
    );
}

#[tokio::test]
async fn an_error_of_the_node_keeps_its_message_and_hint() {
    let node = TestNode::serve(|_, _| Answer::error(404, "no experiment x"));
    let error = node.client().get("/experiments/x").await.unwrap_err();
    assert_eq!(error.to_string(), "no experiment x");
    assert_eq!(error.hint(), "do this");
    assert!(!error.may_pass());
}

#[tokio::test]
async fn an_answer_that_is_not_of_muster_is_an_error_too() {
    let node = TestNode::serve(|_, _| Answer::new(502, "<html>"));
    let error = node.client().get("/nodes").await.unwrap_err();
    assert!(error.to_string().contains("502"), "{error}");
}

#[tokio::test]
async fn a_broken_answer_may_pass_and_a_missing_node_is_named() {
    let node = TestNode::serve(|_, _| Answer::new(200, "half").broken());
    let error = node.client().get("/nodes").await.unwrap_err();
    assert!(matches!(error, Error::Talk { .. }), "{error:?}");

    let client = Client::at(Address::Socket("/nonexistent/n1.sock".into()));
    let error = client.get("/nodes").await.unwrap_err();
    assert!(
        error.to_string().contains("/nonexistent/n1.sock"),
        "{error}"
    );
}

#[tokio::test]
async fn over_tcp_the_token_is_sent() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let authority = listener.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        use std::io::{Read as _, Write as _};
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = vec![0; 4096];
        let count = stream.read(&mut request).unwrap();
        stream
            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
            .unwrap();
        String::from_utf8_lossy(&request[..count]).to_lowercase()
    });
    let client = Client::at(Address::Tcp {
        authority: authority.clone(),
        token: Some("mt1.abc.def".into()),
        is_tls: false,
    });
    let request = Request::new(Method::DELETE, "/tokens/x".into(), Payload::empty());
    client.ask(request).await.unwrap();
    let request = server.join().unwrap();
    assert!(
        request.starts_with("delete /api/v1/tokens/x http/1.1\r\n"),
        "{request}"
    );
    assert!(
        request.contains("authorization: bearer mt1.abc.def\r\n"),
        "{request}"
    );
    assert!(
        request.contains(&format!("host: {authority}\r\n")),
        "{request}"
    );
}

#[test]
fn parts_of_paths_cannot_lead_elsewhere() {
    assert_eq!(encode("../x/y"), "..%2Fx%2Fy");
    assert_eq!(encode(".."), "%2E%2E");
    assert_eq!(encode("a-b_1.2"), "a-b_1.2");
    assert_eq!(encode("a\r\nb"), "a%0D%0Ab");
}

#[tokio::test]
async fn a_copy_that_is_being_made_is_waited_for_beyond_the_window() {
    let slow = r#"{"code":"slow-copy","message":"still copying","hint":""}"#;
    let node = TestNode::serve(move |number, _| match number {
        0..3 => Answer::new(503, slow),
        _ => Answer::new(200, "{}"),
    });
    let client = node.client();
    let ask = async || {
        client
            .ask(Request::json("/data", &()).making_copies())
            .await
    };
    let answer = while_unavailable(Duration::ZERO, &Terminal::unseen(), ask).await;
    assert_eq!(answer.unwrap(), "{}");
    assert_eq!(node.seen().len(), 4);
    // The node itself gives up waiting after 600 s.
    let limit = |request: Request| request.limit().as_secs();
    assert!(limit(Request::json("/data", &()).making_copies()) > 600);
    assert!(limit(Request::json("/data", &())) < 60);
}

#[tokio::test]
async fn a_rejection_is_read_although_the_upload_was_cut_off() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let (own, mut node) = UnixStream::pair().unwrap();
    let reject = async move {
        node.read_exact(&mut [0; 4]).await.unwrap();
        // The client's next write fails before there is a response to read.
        let std = node.into_std().unwrap();
        std.shutdown(std::net::Shutdown::Read).unwrap();
        let mut node = UnixStream::from_std(std).unwrap();
        node.read_to_end(&mut Vec::new()).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        let response = b"HTTP/1.1 409 Conflict\r\ncontent-length: 0\r\n\r\n";
        drop(node.write_all(response).await); // A client that gave up fails the assertion below.
    };
    let client = Client::at(Address::Socket("unused".into()));
    let body = Bytes::from(vec![0; 8 << 20]);
    let request = client.complete(Request::new(Method::PUT, "/x".to_owned(), body));
    let (response, ()) = tokio::join!(client.exchange(own, request.unwrap()), reject);
    assert_eq!(response.unwrap().status(), StatusCode::CONFLICT);
}

#[tokio::test]
async fn only_a_node_that_does_not_know_a_job_is_of_another_cluster() {
    for (status, is_other) in [(404, true), (200, false), (503, false)] {
        let node = TestNode::serve(move |_, _| Answer::error(status, "an answer"));
        assert_eq!(node.client().lacks("a1").await, is_other, "{status}");
        assert_eq!(
            node.seen()[0].line,
            "GET /api/v1/experiments/a1?consistency=stale"
        );
    }
}
