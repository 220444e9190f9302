from etcdkit.api.v2.exchange import message_response, method_refusal


def test_a_message_is_json_without_a_newline() -> None:
    response = message_response(404, "Not found")

    assert (response.status, response.body) == (404, b'{"message":"Not found"}')
    assert response.fields == b"Content-Type: application/json\r\n"


def test_a_refused_method_may_name_others() -> None:
    assert b"Allow: GET,HEAD\r\n" in method_refusal("GET,HEAD").fields
    assert b"Allow" not in method_refusal().fields
    assert method_refusal().body == b"Method Not Allowed\n"
