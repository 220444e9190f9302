"""Whether a member's store still needs a witness after a self-repair. embed/self_repair sets it."""

from enum import Enum, auto


class StoreTrust(Enum):
    TRUSTED = auto()  # never repaired, confirmed by a witness, or accepted by the operator
    UNCONFIRMED_OWN = auto()  # from the member's own history
    UNCONFIRMED_COPY = auto()  # from a peer, so the member must not be a donor

    @property
    def is_unconfirmed(self) -> bool:
        return self is not StoreTrust.TRUSTED

    @property
    def is_unconfirmed_copy(self) -> bool:
        return self is StoreTrust.UNCONFIRMED_COPY
