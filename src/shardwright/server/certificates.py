"""Makes a CA and the certificates of hosts, and finds faults in certificates. Pure: the time is an argument.

It follows the chain itself. The library's verifier applies the rules of the public web to private CAs, and servers
don't.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from itertools import islice

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.secret import Secret

CA_DAYS = 3650
LEAF_DAYS = 365
RENEW_DAYS = 60
"""If a certificate made by shardwright has fewer days left, the next deploy replaces it."""
WARN_DAYS = 30
"""If it has fewer days left, that deploy is overdue. Until then, the certificate is no drift."""
PREVIOUS_CA_DAYS = 7
"""`RENEW_DAYS` for a certificate of the previous CA. Its successor is of the new CA, which clients may not trust yet."""
PERIOD = timedelta(days=180)
"""For how long `derived_leaf` returns the same certificate."""
SKEW = timedelta(hours=1)
"""How far the clock of a host may be behind the clock of the machine that makes certificates."""
BOTH = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
"""The members of a cluster are both servers and clients of each other."""

Chain = Sequence[x509.Certificate]
_TIDY = """to remove empty lines and the escapes of JSON: (umask 077; printf %b "$(cat FILE)" | awk NF >NEW)"""
_CONVERT = f"convert each certificate: openssl x509 -in FILE -out NEW; {_TIDY}"


@dataclass(frozen=True, slots=True)
class Fault:
    """What is wrong with a certificate: a code, what was found, what was wanted, and what to do.

    `missing_ip` is the IP address that the certificate lacks; empty for any other fault. `of_key`: the key's
    text can't be read.
    """

    code: str
    found: str
    wanted: str
    hint: str
    missing_ip: str = ""
    of_key: bool = False


def new_ca(cluster: str, now: datetime) -> Leaf:
    """Make a CA for one cluster. Its name has a part of its key's identifier, to tell apart two CAs of one cluster."""
    key = ec.generate_private_key(ec.SECP256R1())
    identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key()).digest.hex()[:8]
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"shardwright {cluster[:40]} {identifier}")])
    usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    made = (
        _begun(name, name, key.public_key(), now, CA_DAYS)
        .serial_number(x509.random_serial_number())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .sign(key, hashes.SHA256())
    )
    return _leaf(made, key)


def new_leaf(ca: Leaf, names: Sequence[str], now: datetime) -> Leaf:
    """Make a certificate for a server and client. `names` are its addresses and host names, the common name first."""
    key = ec.generate_private_key(ec.SECP256R1())
    return _issue(ca, names, now, key, x509.random_serial_number(), repeatable=False)


def derived_leaf(ca: Leaf, names: Sequence[str], now: datetime) -> Leaf:
    """Like `new_leaf`, but every machine with the CA's key gets the same certificate and key, for one `PERIOD`.

    A CI runner keeps no files. With random keys, each of its deploys would replace the certificates of all servers.
    The key and the serial number come from the CA's key by HKDF, and the signature follows RFC 6979.
    """
    created = x509.load_pem_x509_certificate(ca.certificate.encode()).not_valid_before_utc + SKEW
    start = created + max(0, (now - created) // PERIOD) * PERIOD
    purpose = "\n".join(("shardwright-leaf", fingerprint(ca.certificate), start.isoformat(), *names))
    secret = _signer(ca).private_numbers().private_value.to_bytes(66)
    material = HKDF(hashes.SHA256(), 40 + 19, salt=None, info=purpose.encode()).derive(secret)
    curve = ec.SECP256R1()
    key = ec.derive_private_key(int.from_bytes(material[:40]) % (curve.group_order - 1) + 1, curve)
    try:
        return _issue(ca, names, start, key, int.from_bytes(material[40:]) + 1, repeatable=True)
    except UnsupportedAlgorithm:  # cryptography was built with an OpenSSL before 3.2; its wheels are not
        return new_leaf(ca, names, now)


def _signer(ca: Leaf) -> ec.EllipticCurvePrivateKey:
    signer = serialization.load_pem_private_key(ca.key.reveal().encode(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    return signer


def _issue(
    ca: Leaf, names: Sequence[str], now: datetime, key: ec.EllipticCurvePrivateKey, serial: int, *, repeatable: bool
) -> Leaf:
    issuer, signer = x509.load_pem_x509_certificate(ca.certificate.encode()), _signer(ca)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, names[0][:64])])
    usage = x509.KeyUsage(True, False, False, False, False, False, False, False, False)
    identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    made = (
        _begun(name, issuer.subject, key.public_key(), now, LEAF_DAYS)
        .serial_number(serial)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.ExtendedKeyUsage(BOTH), critical=False)
        .add_extension(x509.SubjectAlternativeName([_general(n) for n in dict.fromkeys(names)]), critical=False)
        .add_extension(identifier, critical=False)
        .sign(signer, hashes.SHA256(), ecdsa_deterministic=repeatable)
    )
    return _leaf(made, key)


def is_encrypted(key: str) -> bool:
    """Return whether a private key, as PEM text, needs a password."""
    return "ENCRYPTED" in key


def encrypt_key(key: Secret, password: Secret) -> Secret:
    """Return a private key as encrypted PKCS #8, which ``openssl pkey`` reads."""
    loaded = serialization.load_pem_private_key(key.reveal().encode(), None)
    return _pem(loaded, serialization.BestAvailableEncryption(password.reveal().encode()))


def open_ca(certificate: str, key: Secret, password: Secret | None) -> Leaf:
    """Return a CA of `new_ca` that can issue certificates. `password` is used if its key is encrypted.

    Raises:
        ValueError: the key can't be read with this password, or belongs to another CA. The message says which.
    """
    locked = is_encrypted(key.reveal())
    word = password.reveal().encode() if locked and password is not None else None
    try:
        loaded = serialization.load_pem_private_key(key.reveal().encode(), word)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise ValueError("a key that tls.ca_password does not decrypt" if locked else "no private key") from None
    made = x509.load_pem_x509_certificate(certificate.encode())
    if not isinstance(loaded, ec.EllipticCurvePrivateKey) or loaded.public_key() != made.public_key():
        raise ValueError("the key of another CA")
    return _leaf(made, loaded)


def public_part(text: str) -> str:
    """Return only the certificates of a text, as OpenSSL writes them. A damaged text is returned as it is."""
    try:
        return _texts(_load_all(text))
    except ValueError:
        return text


def _private_part(text: str) -> Secret:
    """Return only the key of a text, in the format that it has there. A damaged or encrypted one is returned as it is."""
    try:
        key = serialization.load_pem_private_key(text.encode(), None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        return Secret(text)
    formats = serialization.PrivateFormat
    form = formats.PKCS8 if "BEGIN PRIVATE KEY" in text else formats.TraditionalOpenSSL
    return Secret(key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()).decode())


def read_leaf(certificates: str, key: str) -> Leaf:
    """Return a certificate and its key in the form that servers need. `faults` reports texts that can't be read.

    Some exports begin with the root, so the certificate of the key is moved to the front.
    """
    leaf = Leaf(public_part(certificates), _private_part(key))
    try:
        chain = _load_all(leaf.certificate)
    except ValueError:
        return leaf
    own = next((one for one in chain if not any(_key(one, leaf.key))), chain[0])
    return Leaf(_texts([own, *(one for one in chain if one is not own)]), leaf.key)


def faults(ca: str, leaf: Leaf, address: str, now: datetime, *, mutual: bool = True) -> tuple[Fault, ...]:
    """Return what prevents a server that announces `address` from using this certificate; empty if nothing does.

    With `mutual`, the server also presents it as a client of other servers.
    """
    try:
        trusted, chain = _load_all(ca), _load_all(leaf.certificate)
    except ValueError as error:
        return (Fault("tls-not-pem", str(error)[:200], "certificates as PEM text", _CONVERT),)
    return (*_key(chain[0], leaf.key), *_chain_faults(chain, trusted, address, now), *_usages(chain[0], mutual=mutual))


def served_faults(ca: str, served: str, address: str, now: datetime, *, mutual: bool = True) -> tuple[Fault, ...]:
    """Return what a client that trusts only `ca` finds wrong with `served`, the chain of a server at `address`."""
    chain = _load(served)
    return (*_chain_faults(chain, _load(ca), address, now), *_usages(chain[0], mutual=mutual))


def may_stay(ca: str, certificate: str, names: Sequence[str], now: datetime, days: int = RENEW_DAYS) -> bool:
    """Return whether a certificate has all `names`, no fault, and more than `days` left.

    `ca` has shardwright's CA, followed by the previous one while the CA is changed.
    """
    try:
        trusted, chain = _load(ca), _load(certificate)
    except ValueError:
        return False
    if served_faults(ca, certificate, names[0], now) or not all(has_name(certificate, name) for name in names):
        return False
    return days_left(certificate, now) > (days if _issued(chain[0], trusted[0]) else PREVIOUS_CA_DAYS)


def keeps(wanted: Certificates, host: str, certificate: str) -> bool:
    """Return whether a host keeps the certificate that it has, in place of its one in `wanted`."""
    days = RENEW_DAYS if wanted.renews else WARN_DAYS
    return host in wanted.keepable and may_stay(wanted.ca, certificate, wanted.keepable[host], wanted.read_at, days)


def has_same_issuer(certificate: str, other: str) -> bool:
    """Return whether the first certificates of two PEM texts name the same issuer."""
    return _load(certificate)[0].issuer == _load(other)[0].issuer


def server_name(certificate: str) -> str:
    """Return the common name of a certificate that shardwright has made for servers; empty for any other text."""
    try:
        subject = _load(certificate)[0].subject
    except ValueError:
        return ""
    names = subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(names[0].value) if names and has_name(certificate, "127.0.0.1") else ""


def has_name(certificate: str, name: str) -> bool:
    """Return whether the first certificate of a PEM text is valid for an IP address or a hostname."""
    return not any(_names(_load(certificate)[0], name))


def has_both_usages(certificate: str) -> bool:
    """Return whether servers and clients may both present the first certificate of a PEM text."""
    return not any(_usages(_load(certificate)[0], mutual=True))


def is_served(wanted: str, served: str) -> bool:
    """Return whether a server that sends the chain `served` has loaded the chain `wanted`.

    If its file has no intermediate certificates, a server adds those of its CAs. They are not compared.
    """
    ours, theirs = _load(wanted), _load(served)
    return ours[0] == theirs[0] and (len({*ours}) == 1 or {*ours} == {*theirs})


def first_expiry(ca: str, served: str, now: datetime) -> tuple[float, str]:
    """Return the days until a chain or its CA expires, and the name of the issuer that expires first.

    The name is empty if the server's own certificate expires first.
    """
    needed = _needed(_load(served), _load(ca), now)
    first = min(needed, key=lambda one: one.not_valid_after_utc)
    return (first.not_valid_after_utc - now) / timedelta(days=1), "" if first == needed[0] else _name(first)


def trusts(ca: str, certificate: str) -> bool:
    """Return whether a CA in `ca` issued `certificate`. Its intermediate certificates follow in the same PEM text."""
    return not any(_trust(_load(certificate), _load(ca)))


def days_left(certificate: str, now: datetime) -> float:
    """Return the days until the first certificate of a PEM text expires."""
    made = x509.load_pem_x509_certificates(certificate.encode())[0]
    return (made.not_valid_after_utc - now) / timedelta(days=1)


def fingerprint(certificate: str) -> str:
    """Return the SHA-256 in hex of a PEM text's first certificate, like ``openssl x509 -fingerprint`` without
    colons."""
    return x509.load_pem_x509_certificates(certificate.encode())[0].fingerprint(hashes.SHA256()).hex()


def _begun(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, now: datetime, days: int
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .not_valid_before(now - SKEW)
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _leaf(made: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> Leaf:
    return Leaf(made.public_bytes(serialization.Encoding.PEM).decode(), _pem(key, serialization.NoEncryption()))


def _pem(key: PrivateKeyTypes, encryption: serialization.KeySerializationEncryption) -> Secret:
    return Secret(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption).decode())


def _general(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _key(certificate: x509.Certificate, secret: Secret) -> Iterator[Fault]:
    """The key must be readable, not encrypted, and belong to the certificate."""
    try:
        key = serialization.load_pem_private_key(secret.reveal().encode(), None)
    except TypeError:
        hint = "openssl pkey -in KEY -out PLAIN.key; chmod 600 PLAIN.key"
        yield Fault("tls-key-encrypted", "a key that needs a password", "a key without one", hint, of_key=True)
        return
    except ValueError, UnsupportedAlgorithm:
        hint = f"convert it: openssl pkey -in FILE -out NEW; {_TIDY}"
        yield Fault("tls-not-pem", "no private key that can be read", "a key as PEM text", hint, of_key=True)
        return
    form = serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    if key.public_key().public_bytes(*form) != certificate.public_key().public_bytes(*form):
        hint = "compare: openssl x509 -in CERT -noout -pubkey; openssl pkey -in KEY -pubout"
        yield Fault("tls-key-mismatch", "the key of another certificate", "the key of this one", hint)


def _texts(certificates: Sequence[x509.Certificate]) -> str:
    return "".join(one.public_bytes(serialization.Encoding.PEM).decode() for one in certificates)


def _load_all(pem: str) -> list[x509.Certificate]:
    """Like `_load`, which skips a certificate that is cut short or of another kind, but raises `ValueError` then."""
    certificates = _load(pem)
    if pem.count(" CERTIFICATE-----") != 2 * len(certificates):
        raise ValueError("a certificate that is cut short, or does not begin with BEGIN CERTIFICATE")
    return certificates


def _load(pem: str) -> list[x509.Certificate]:
    return x509.load_pem_x509_certificates(pem.encode())


def _name(certificate: x509.Certificate) -> str:
    return certificate.subject.rfc4514_string()


def _chain_faults(chain: Chain, trusted: Chain, address: str, now: datetime) -> tuple[Fault, ...]:
    dates = islice(_dates(_needed(chain, trusted, now), now), 1)
    return (*dates, *_trust(chain, trusted), *_names(chain[0], address))


def _dates(chain: Chain, now: datetime) -> Iterator[Fault]:
    for one in chain:
        begins, ends = one.not_valid_before_utc, one.not_valid_after_utc
        today = f"a certificate that is valid now, {now:%Y-%m-%d %H:%M} UTC"
        valid = "valid" if one == chain[0] else f"its issuer {_name(one)} is valid"
        if now >= ends:
            yield Fault("tls-expired", f"{valid} until {ends:%Y-%m-%d %H:%M} UTC", today, "renew it, then deploy")
        elif now < begins:
            hint = "wait, or see whether the clock of this machine is right: date -u"
            yield Fault("tls-not-yet-valid", f"{valid} from {begins:%Y-%m-%d %H:%M} UTC", today, hint)


def _needed(chain: Chain, trusted: Chain, now: datetime) -> list[x509.Certificate]:
    """The certificates that must be valid: the first of `chain`, its way to a root, and all intermediate ones.

    Clients take roots from their own files, so a root in `chain` does not count. Nor does an unused one in `trusted`.
    """
    intermediates = (one for one in chain if one.subject != one.issuer)
    return [*dict.fromkeys((*_path(chain, trusted, now), *intermediates))]


def _path(chain: Chain, trusted: Chain, now: datetime | None = None) -> list[x509.Certificate]:
    """The first certificate of `chain` and its issuers, as far as they are known.

    Like OpenSSL, it prefers trusted issuers. Of two copies of a renewed one, it takes the one that is valid longer.
    """

    def rank(issuer: x509.Certificate) -> tuple[bool, bool, datetime]:
        begun = now is None or issuer.not_valid_before_utc <= now
        return issuer in trusted, begun, issuer.not_valid_after_utc

    path = [chain[0]]
    while not _issued(path[-1], path[-1]):
        issuers = [one for one in (*trusted, *chain) if one not in path and _issued(path[-1], one)]
        if not issuers:
            break
        path.append(max(issuers, key=rank))
    return path


def _trust(chain: Chain, trusted: Chain) -> Iterator[Fault]:
    """The first certificate must lead to a trusted one, through the others in any order."""
    path = _path(chain, trusted)
    if not any(one in trusted for one in path):
        found = f"issued by {path[-1].issuer.rfc4514_string() or 'nobody'}"
        names = " or ".join(map(_name, trusted))
        hint = "name the CA that issued it in tls.ca; intermediate certificates belong in the certificate's file"
        yield Fault("tls-wrong-ca", found, f"issued by {names}", hint)


def _issued(one: x509.Certificate, issuer: x509.Certificate) -> bool:
    try:
        one.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def _usages(certificate: x509.Certificate, *, mutual: bool) -> Iterator[Fault]:
    try:
        usages = [*certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value]
    except x509.ExtensionNotFound:
        usages = [*BOTH]  # without this extension, every usage is allowed
    wanted = ("serverAuth", "clientAuth") if mutual else ("serverAuth",)
    if lacking := [name for name, usage in zip(wanted, BOTH, strict=False) if usage not in usages]:
        hint = f"get a new certificate with extendedKeyUsage = {', '.join(wanted)}; it lacks {', '.join(lacking)}"
        if lacking == ["clientAuth"]:
            hint += '. Only mode: sentinel with auth_clients: "no" works without it'
        yield Fault("tls-usage", f"a certificate without {' and '.join(lacking)}", " and ".join(wanted), hint)


def _names(certificate: x509.Certificate, address: str) -> Iterator[Fault]:
    """The certificate must have the IP address or the hostname. A wildcard stands for the first label of a hostname."""
    try:
        named = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        named = x509.SubjectAlternativeName([])
    if isinstance(_general(address), x509.IPAddress):
        kind, matches = "IP", _general(address) in named
    else:
        hostnames = {name.lower() for name in named.get_values_for_type(x509.DNSName)}
        wildcard = f"*.{address.partition('.')[2]}"
        kind, matches = "DNS", bool(hostnames & {address.lower(), wildcard.lower()})
    if not matches:
        found = ", ".join(str(general.value) for general in named) or "no subjectAltName"
        hint = f"get a new certificate with subjectAltName = {kind}:{address}"
        missing_ip = address if kind == "IP" else ""
        yield Fault("tls-name-mismatch", f"a certificate for {found}", f"one for {address}", hint, missing_ip)


def current_time() -> datetime:
    """Return the current time, to check certificates with."""
    return datetime.now(UTC)
