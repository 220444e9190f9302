"""Users and permissions: who may do what, and what is refused."""

from etcdkit.state.request import proposal as kinds
from sim.checks.auth_model import ROLE, ROOT, SETUP, USER, AuthModel, Use
from sim.workloads.requests import ALL_KEYS, READ, WRITE, AuthChange, Login

A, B, ALL = Use(WRITE, b"a"), Use(WRITE, b"b"), Use(WRITE, ALL_KEYS, ALL_KEYS)
NOBODY: Login = (b"", 0)
GRANT_A = AuthChange(kinds.AUTH_ROLE_GRANT_PERMISSION, role=ROLE, key=b"a")
REVOKE_A = AuthChange(kinds.AUTH_ROLE_REVOKE_PERMISSION, role=ROLE, key=b"a")


def make_model() -> AuthModel:
    """Return a model with authentication enabled, where the user may use key `a`."""
    model = AuthModel()
    for change in (*SETUP, GRANT_A, AuthChange(kinds.AUTH_ENABLE)):
        assert model.change(change, NOBODY) == ""
    return model


def test_nothing_is_refused_while_authentication_is_off() -> None:
    assert AuthModel().check(NOBODY, [A, ALL]) == ""


def test_it_cannot_be_enabled_without_root() -> None:
    model = AuthModel()
    enable = AuthChange(kinds.AUTH_ENABLE)
    assert model.change(enable, NOBODY) == "RootUserNotExist"
    model.change(SETUP[0], NOBODY)
    assert model.change(enable, NOBODY) == "RootRoleNotExist" and not model.is_enabled


def test_a_user_may_use_granted_keys_and_root_all() -> None:
    model = make_model()
    user, root = (USER, model.revision), (ROOT, model.revision)
    assert model.check(user, [A]) == "" and model.check(root, [A, B, ALL]) == ""
    assert model.check(user, [A, B]) == model.check(user, [ALL]) == "PermissionDenied"
    assert model.check((b"stranger", model.revision), [A]) == "PermissionDenied"
    assert model.check(NOBODY, [A]) == "UserEmpty"


def test_permissions_that_touch_cover_a_range_and_only_for_their_access() -> None:
    model = make_model()
    for key, end in ((b"b", b"d"), (b"d", b"f"), (b"g", ALL_KEYS)):
        grant = AuthChange(kinds.AUTH_ROLE_GRANT_PERMISSION, role=ROLE, key=key, end=end, access=READ)
        model.change(grant, (ROOT, model.revision))
    user = (USER, model.revision)

    assert model.check(user, [Use(READ, b"b", b"f"), Use(READ, b"h", ALL_KEYS)]) == ""
    for use in (Use(READ, b"b", b"h"), Use(READ, b"f"), Use(READ, b"a", b"c"), B):
        assert model.check(user, [use]) == "PermissionDenied"


def test_each_change_of_permissions_ends_older_logins() -> None:
    model = make_model()
    old = (USER, model.revision)
    assert model.change(REVOKE_A, (ROOT, model.revision)) == ""
    assert model.check(old, [A]) == "AuthOldRevision"
    assert model.check((USER, model.revision), [A]) == "PermissionDenied"


def test_only_root_changes_anything_while_authentication_is_on() -> None:
    model = make_model()
    before = model.revision
    assert model.change(REVOKE_A, NOBODY) == "UserEmpty"
    assert model.change(REVOKE_A, (b"stranger", before)) == "UserNotFound"
    assert model.change(REVOKE_A, (USER, before)) == "PermissionDenied"
    assert model.revision == before


def test_changes_without_an_object_are_refused() -> None:
    model = AuthModel()
    assert model.change(GRANT_A, NOBODY) == "RoleNotFound"
    assert model.change(SETUP[2], NOBODY) == "UserNotFound"
    for change in SETUP:
        model.change(change, NOBODY)
    assert model.change(SETUP[0], NOBODY) == "UserAlreadyExist"
    assert model.change(SETUP[1], NOBODY) == "RoleAlreadyExist"
    assert model.change(REVOKE_A, NOBODY) == "PermissionNotGranted"
