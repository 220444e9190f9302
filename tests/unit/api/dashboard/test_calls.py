from etcdkit.api.dashboard.calls import asks_for_login
from etcdkit.base.errors import AuthFailed, EtcdError, InvalidAuthToken, PermissionDenied, UserEmpty


def test_errors_that_a_login_mends() -> None:
    assert asks_for_login(UserEmpty()) and asks_for_login(InvalidAuthToken())
    assert asks_for_login(EtcdError("auth: user name is empty")), "Maintenance has other texts"
    assert not asks_for_login(PermissionDenied()) and not asks_for_login(AuthFailed())
