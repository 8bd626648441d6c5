from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Signed(_message.Message):
    __slots__ = ("payload", "signature")
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    SIGNATURE_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    signature: bytes
    def __init__(self, payload: _Optional[bytes] = ..., signature: _Optional[bytes] = ...) -> None: ...

class ChainSignatures(_message.Message):
    __slots__ = ("signatures",)
    SIGNATURES_FIELD_NUMBER: _ClassVar[int]
    signatures: _containers.RepeatedCompositeFieldContainer[Signature]
    def __init__(self, signatures: _Optional[_Iterable[_Union[Signature, _Mapping]]] = ...) -> None: ...

class Signature(_message.Message):
    __slots__ = ("key_id", "signature")
    KEY_ID_FIELD_NUMBER: _ClassVar[int]
    SIGNATURE_FIELD_NUMBER: _ClassVar[int]
    key_id: bytes
    signature: bytes
    def __init__(self, key_id: _Optional[bytes] = ..., signature: _Optional[bytes] = ...) -> None: ...

class SignedKeyList(_message.Message):
    __slots__ = ("payload", "signatures")
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    SIGNATURES_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    signatures: _containers.RepeatedCompositeFieldContainer[Signature]
    def __init__(self, payload: _Optional[bytes] = ..., signatures: _Optional[_Iterable[_Union[Signature, _Mapping]]] = ...) -> None: ...

class ListedKey(_message.Message):
    __slots__ = ("algorithm", "public_key", "status", "retires_at")
    ALGORITHM_FIELD_NUMBER: _ClassVar[int]
    PUBLIC_KEY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    RETIRES_AT_FIELD_NUMBER: _ClassVar[int]
    algorithm: int
    public_key: bytes
    status: int
    retires_at: int
    def __init__(self, algorithm: _Optional[int] = ..., public_key: _Optional[bytes] = ..., status: _Optional[int] = ..., retires_at: _Optional[int] = ...) -> None: ...

class KeyList(_message.Message):
    __slots__ = ("version", "expires_at", "keys", "other_keys", "min_signing_version")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    OTHER_KEYS_FIELD_NUMBER: _ClassVar[int]
    MIN_SIGNING_VERSION_FIELD_NUMBER: _ClassVar[int]
    version: int
    expires_at: int
    keys: _containers.RepeatedCompositeFieldContainer[ListedKey]
    other_keys: _containers.RepeatedCompositeFieldContainer[ListedKey]
    min_signing_version: int
    def __init__(self, version: _Optional[int] = ..., expires_at: _Optional[int] = ..., keys: _Optional[_Iterable[_Union[ListedKey, _Mapping]]] = ..., other_keys: _Optional[_Iterable[_Union[ListedKey, _Mapping]]] = ..., min_signing_version: _Optional[int] = ...) -> None: ...

class Timestamp(_message.Message):
    __slots__ = ("seconds", "nanos")
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    NANOS_FIELD_NUMBER: _ClassVar[int]
    seconds: int
    nanos: int
    def __init__(self, seconds: _Optional[int] = ..., nanos: _Optional[int] = ...) -> None: ...

class Names(_message.Message):
    __slots__ = ("packages", "repository")
    class Package(_message.Message):
        __slots__ = ("name", "updated_at")
        NAME_FIELD_NUMBER: _ClassVar[int]
        UPDATED_AT_FIELD_NUMBER: _ClassVar[int]
        name: str
        updated_at: Timestamp
        def __init__(self, name: _Optional[str] = ..., updated_at: _Optional[_Union[Timestamp, _Mapping]] = ...) -> None: ...
    PACKAGES_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    packages: _containers.RepeatedCompositeFieldContainer[Names.Package]
    repository: str
    def __init__(self, packages: _Optional[_Iterable[_Union[Names.Package, _Mapping]]] = ..., repository: _Optional[str] = ...) -> None: ...

class Versions(_message.Message):
    __slots__ = ("packages", "repository")
    class Package(_message.Message):
        __slots__ = ("name", "versions", "retired", "with_advisories")
        NAME_FIELD_NUMBER: _ClassVar[int]
        VERSIONS_FIELD_NUMBER: _ClassVar[int]
        RETIRED_FIELD_NUMBER: _ClassVar[int]
        WITH_ADVISORIES_FIELD_NUMBER: _ClassVar[int]
        name: str
        versions: _containers.RepeatedScalarFieldContainer[str]
        retired: _containers.RepeatedScalarFieldContainer[int]
        with_advisories: _containers.RepeatedScalarFieldContainer[int]
        def __init__(self, name: _Optional[str] = ..., versions: _Optional[_Iterable[str]] = ..., retired: _Optional[_Iterable[int]] = ..., with_advisories: _Optional[_Iterable[int]] = ...) -> None: ...
    PACKAGES_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    packages: _containers.RepeatedCompositeFieldContainer[Versions.Package]
    repository: str
    def __init__(self, packages: _Optional[_Iterable[_Union[Versions.Package, _Mapping]]] = ..., repository: _Optional[str] = ...) -> None: ...

class Package(_message.Message):
    __slots__ = ("releases", "name", "repository", "advisories")
    RELEASES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    ADVISORIES_FIELD_NUMBER: _ClassVar[int]
    releases: _containers.RepeatedCompositeFieldContainer[Release]
    name: str
    repository: str
    advisories: _containers.RepeatedCompositeFieldContainer[Advisory]
    def __init__(self, releases: _Optional[_Iterable[_Union[Release, _Mapping]]] = ..., name: _Optional[str] = ..., repository: _Optional[str] = ..., advisories: _Optional[_Iterable[_Union[Advisory, _Mapping]]] = ...) -> None: ...

class Release(_message.Message):
    __slots__ = ("version", "inner_checksum", "dependencies", "retired", "outer_checksum", "advisory_indexes", "published_at")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    INNER_CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    DEPENDENCIES_FIELD_NUMBER: _ClassVar[int]
    RETIRED_FIELD_NUMBER: _ClassVar[int]
    OUTER_CHECKSUM_FIELD_NUMBER: _ClassVar[int]
    ADVISORY_INDEXES_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_AT_FIELD_NUMBER: _ClassVar[int]
    version: str
    inner_checksum: bytes
    dependencies: _containers.RepeatedScalarFieldContainer[bytes]
    retired: Retired
    outer_checksum: bytes
    advisory_indexes: _containers.RepeatedScalarFieldContainer[int]
    published_at: Timestamp
    def __init__(self, version: _Optional[str] = ..., inner_checksum: _Optional[bytes] = ..., dependencies: _Optional[_Iterable[bytes]] = ..., retired: _Optional[_Union[Retired, _Mapping]] = ..., outer_checksum: _Optional[bytes] = ..., advisory_indexes: _Optional[_Iterable[int]] = ..., published_at: _Optional[_Union[Timestamp, _Mapping]] = ...) -> None: ...

class Retired(_message.Message):
    __slots__ = ("reason", "message")
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    reason: int
    message: str
    def __init__(self, reason: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...

class Dependency(_message.Message):
    __slots__ = ("package", "requirement", "optional", "app", "repository")
    PACKAGE_FIELD_NUMBER: _ClassVar[int]
    REQUIREMENT_FIELD_NUMBER: _ClassVar[int]
    OPTIONAL_FIELD_NUMBER: _ClassVar[int]
    APP_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    package: str
    requirement: str
    optional: bool
    app: str
    repository: str
    def __init__(self, package: _Optional[str] = ..., requirement: _Optional[str] = ..., optional: _Optional[bool] = ..., app: _Optional[str] = ..., repository: _Optional[str] = ...) -> None: ...

class Advisory(_message.Message):
    __slots__ = ("id", "summary", "html_url", "severity", "cvss_score", "api_url", "aliases")
    ID_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    HTML_URL_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    CVSS_SCORE_FIELD_NUMBER: _ClassVar[int]
    API_URL_FIELD_NUMBER: _ClassVar[int]
    ALIASES_FIELD_NUMBER: _ClassVar[int]
    id: str
    summary: str
    html_url: str
    severity: int
    cvss_score: float
    api_url: str
    aliases: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., summary: _Optional[str] = ..., html_url: _Optional[str] = ..., severity: _Optional[int] = ..., cvss_score: _Optional[float] = ..., api_url: _Optional[str] = ..., aliases: _Optional[_Iterable[str]] = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ("repository", "name", "description", "visibility", "repositories")
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    VISIBILITY_FIELD_NUMBER: _ClassVar[int]
    REPOSITORIES_FIELD_NUMBER: _ClassVar[int]
    repository: str
    name: str
    description: str
    visibility: int
    repositories: _containers.RepeatedCompositeFieldContainer[RepositoryPolicy]
    def __init__(self, repository: _Optional[str] = ..., name: _Optional[str] = ..., description: _Optional[str] = ..., visibility: _Optional[int] = ..., repositories: _Optional[_Iterable[_Union[RepositoryPolicy, _Mapping]]] = ...) -> None: ...

class RepositoryPolicy(_message.Message):
    __slots__ = ("repository", "restriction", "overrides")
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    RESTRICTION_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    repository: str
    restriction: Restriction
    overrides: _containers.RepeatedCompositeFieldContainer[Override]
    def __init__(self, repository: _Optional[str] = ..., restriction: _Optional[_Union[Restriction, _Mapping]] = ..., overrides: _Optional[_Iterable[_Union[Override, _Mapping]]] = ...) -> None: ...

class Restriction(_message.Message):
    __slots__ = ("advisory_min_severity", "retirement_reasons", "cooldown")
    ADVISORY_MIN_SEVERITY_FIELD_NUMBER: _ClassVar[int]
    RETIREMENT_REASONS_FIELD_NUMBER: _ClassVar[int]
    COOLDOWN_FIELD_NUMBER: _ClassVar[int]
    advisory_min_severity: int
    retirement_reasons: _containers.RepeatedScalarFieldContainer[int]
    cooldown: str
    def __init__(self, advisory_min_severity: _Optional[int] = ..., retirement_reasons: _Optional[_Iterable[int]] = ..., cooldown: _Optional[str] = ...) -> None: ...

class Override(_message.Message):
    __slots__ = ("action", "ref", "advisory_id", "retirement_reason", "comment")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    REF_FIELD_NUMBER: _ClassVar[int]
    ADVISORY_ID_FIELD_NUMBER: _ClassVar[int]
    RETIREMENT_REASON_FIELD_NUMBER: _ClassVar[int]
    COMMENT_FIELD_NUMBER: _ClassVar[int]
    action: int
    ref: PackageRef
    advisory_id: str
    retirement_reason: int
    comment: str
    def __init__(self, action: _Optional[int] = ..., ref: _Optional[_Union[PackageRef, _Mapping]] = ..., advisory_id: _Optional[str] = ..., retirement_reason: _Optional[int] = ..., comment: _Optional[str] = ...) -> None: ...

class PackageRef(_message.Message):
    __slots__ = ("package", "requirement")
    PACKAGE_FIELD_NUMBER: _ClassVar[int]
    REQUIREMENT_FIELD_NUMBER: _ClassVar[int]
    package: str
    requirement: str
    def __init__(self, package: _Optional[str] = ..., requirement: _Optional[str] = ...) -> None: ...
