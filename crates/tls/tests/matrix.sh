#!/usr/bin/env bash
# Makes certificates and stores of many kinds with openssl and keytool.
#
#     matrix.sh DIRECTORY quick|all
#
# Prints a line per case, with tabs between its fields: name, key store, trust store, Apache's verdict, our verdict.
# A verdict is "accepts", "rejects" or, for us, a part of the error. Both ends of a connection use the same stores, and
# the host is localhost. The password is "changeit", except for files named plain.pem.
# "quick" leaves out the cases that need keytool or take long to make.
set -euo pipefail
cd "${1:?a directory}"
size=${2:?quick or all}
count=0

CA=$'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign'
HOST='subjectAltName=DNS:localhost'
DIRECTORIES=$'\n[inside]\nO=example\n[outside]\nO=Other'
PASSWORDS=(-srcstorepass changeit -deststorepass changeit)

quietly() { "$@" >log 2>&1 || { cat log >&2; return 1; }; }
java_tool() { quietly keytool -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt "$@"; }

# key ROLE TYPE: makes ROLE-TYPE.key and a request for it, once.
key() {
    local file=$1-$2 options
    [[ -e $file.key ]] && return
    case $2 in
    P-* | secp256k1) options=(-algorithm EC -pkeyopt "ec_paramgen_curve:$2") ;;
    RSA-PSS) options=(-algorithm RSA-PSS) ;;
    RSA-*) options=(-algorithm RSA -pkeyopt "rsa_keygen_bits:${2#RSA-}") ;;
    *) options=(-algorithm "$2") ;;
    esac
    quietly openssl genpkey "${options[@]}" -out "$file.key"
    quietly openssl req -new -key "$file.key" -subj /CN=unused -out "$file.csr"
}

# issue FILE KEY ISSUER ISSUER-KEY SUBJECT EXTENSIONS [OPTION...]: self-signed if ISSUER is empty.
issue() {
    local signer=(-CA "$3" -CAkey "$4.key") more=()
    [[ $3 ]] || signer=(-signkey "$2.key")
    [[ $6 ]] && echo "$6" >extensions && more=(-extfile extensions)
    quietly openssl x509 -req -in "$2.csr" "${signer[@]}" -subj "$5" -days 2 "${more[@]}" -out "$1" "${@:7}"
}

# chain [NAME=VALUE...]: makes the directory $dir with plain.pem, chain.pem, key.pem and the trust store root.pem.
chain() {
    local root=P-256 leaf=P-256 between=0 ca=$CA root_extensions=$CA extensions=$HOST subject=/O=Example/CN=zk1 sign=
    (($#)) && local "$@"
    dir=$((count += 1))
    mkdir "$dir"
    key root "$root"
    key leaf "$leaf"
    local issuer=root-$root.pem issuer_key=root-$root above=() level options
    [[ $root_extensions == "$CA" ]] || issuer=$dir/special.pem
    [[ -e $issuer ]] || issue "$issuer" "$issuer_key" '' '' /O=Example/CN=root "$root_extensions"
    cp "$issuer" "$dir/root.pem"
    for ((level = 1; level <= between; level++)); do
        key "ca$level" P-256
        issue "$dir/ca$level.pem" "ca$level-P-256" "$issuer" "$issuer_key" "/O=Example/CN=ca$level" "$ca"
        issuer=$dir/ca$level.pem issuer_key=ca$level-P-256
        above=("$issuer" "${above[@]}")
    done
    read -ra options <<<"$sign"
    issue "$dir/leaf.pem" "leaf-$leaf" "$issuer" "$issuer_key" "$subject" "$extensions" "${options[@]}"
    cp "leaf-$leaf.key" "$dir/key.pem"
    cat "$dir/leaf.pem" "${above[@]}" >"$dir/chain.pem"
    cat "$dir/key.pem" "$dir/chain.pem" >"$dir/plain.pem"
}

# row NAME KEY-STORE TRUST-STORE [APACHE [OURS]]
row() { printf '%s\t%s\t%s\t%s\t%s\n' "$1" "$PWD/$dir/$2" "$PWD/$dir/$3" "${4:-accepts}" "${5:-accepts}"; }

# export_as FILE [OPTION...]
export_as() { quietly openssl pkcs12 -export -in "$dir/plain.pem" -passout pass:changeit -out "$dir/$1" "${@:2}"; }

# differs NAME APACHE OURS [NAME=VALUE...]: Apache reads few key types from PEM, so the full run uses PKCS #12.
differs() {
    local store=plain.pem
    chain "${@:4}"
    if [[ $size == all ]]; then
        store=own.p12
        export_as $store
    fi
    row "$1" $store root.pem "$2" "$3"
}
good() { differs "$1" accepts accepts "${@:2}"; }
bad() { differs "$1" rejects "${@:2}"; }

# encrypted NAME APACHE COMMAND...: a PEM key that `openssl COMMAND` encrypts.
encrypted() {
    local file=encrypted-$((count += 1)).pem
    quietly openssl "${@:3}" -in "$dir/key.pem" -passout pass:changeit -out "$dir/$file"
    cat "$dir/chain.pem" >>"$dir/$file"
    row "$1" "$file" root.pem "$2"
}

# import FROM TO TYPE
import() { java_tool -importkeystore "${PASSWORDS[@]}" -srckeystore "$1" -destkeystore "$2" -deststoretype "$3"; }

LEGACY=(-provider legacy -provider default)
PSS='-sigopt rsa_padding_mode:pss'
CONSTRAINED="$CA"$'\nnameConstraints=critical'
FORBIDDEN='name constraints'

# Key types and signature algorithms.
good 'P-256'
good 'P-256 with SHA-512' sign=-sha512
good 'P-384 with SHA-512' root=P-384 leaf=P-384 sign=-sha512
good 'P-521' root=P-521 leaf=P-521 sign=-sha512
good 'Ed25519' root=ED25519 leaf=ED25519
differs 'RSA with SHA-224' rejects accepts root=RSA-2048 sign=-sha224
good "PSS with OpenSSL's salt" root=RSA-2048 sign="$PSS"
differs 'RSA with SHA-1' accepts 'signature algorithm is not supported' root=RSA-2048 sign=-sha1
bad 'RSA with MD5' 'signature algorithm is not supported' root=RSA-2048 sign=-md5
differs 'Ed448' accepts 'key type is not supported' leaf=ED448

# Chains.
good 'two intermediates' between=2
good 'version 1 below an intermediate' between=1 extensions= subject=/CN=localhost
bad 'an intermediate that is no CA' 'not in the trust store' between=1 ca=basicConstraints=CA:FALSE
bad 'an intermediate of version 1' 'not in the trust store' between=1 ca=
bad 'an intermediate without keyCertSign' 'not in the trust store' between=1 \
    ca=$'basicConstraints=critical,CA:TRUE\nkeyUsage=digitalSignature'
bad 'a path that is too long' 'longer than' between=2 ca=basicConstraints=critical,CA:TRUE,pathlen:0
chain
cp root-P-384.pem "$dir/root.pem"
row 'a root with the same name and another key' plain.pem root.pem rejects 'not made by the trusted CA'

# Extensions.
good 'CA:TRUE in the leaf' extensions="$HOST"$'\nbasicConstraints=critical,CA:TRUE'
good 'critical policies' between=1 extensions="$HOST"$'\ncertificatePolicies=critical,1.3.6.1.4.1.32473.1' \
    ca="$CA"$'\ncertificatePolicies=critical,2.5.29.32.0\ninhibitAnyPolicy=critical,0'
good 'anyExtendedKeyUsage' extensions="$HOST"$'\nextendedKeyUsage=anyExtendedKeyUsage'
bad 'serverAuth alone' 'clientAuth' extensions="$HOST"$'\nextendedKeyUsage=serverAuth'
bad 'an unknown critical extension' 'critical extension' extensions="$HOST"$'\n1.3.6.1.4.1.32473.2=critical,ASN1:NULL'
bad 'a required policy that is absent' 'certificate policy' between=1 \
    ca="$CA"$'\npolicyConstraints=critical,requireExplicitPolicy:0'
good 'a permitted subject' between=1 ca="$CONSTRAINED,permitted;dirName:inside,permitted;DNS:localhost$DIRECTORIES"
bad 'a subject that is not permitted' "$FORBIDDEN" between=1 ca="$CONSTRAINED,permitted;dirName:outside$DIRECTORIES"
bad 'an excluded subject' "$FORBIDDEN" between=1 ca="$CONSTRAINED,excluded;dirName:inside$DIRECTORIES"
bad 'a host that is not permitted' "$FORBIDDEN" between=1 ca="$CONSTRAINED,permitted;DNS:example.org"
bad 'a common name that is not permitted' "$FORBIDDEN" between=1 extensions= subject=/CN=localhost \
    ca="$CONSTRAINED,permitted;DNS:example.org"

# Names.
good 'an address for a host name' extensions=subjectAltName=IP:127.0.0.1
good 'a common name beside a URI' subject=/CN=localhost extensions=subjectAltName=URI:spiffe://example.org/zk
bad 'a common name beside a DNS name' 'not for localhost' subject=/CN=localhost extensions=subjectAltName=DNS:zk1.test

# Stores.
chain between=1
encrypted 'PEM, PBE-MD5-DES' accepts pkcs8 -topk8 -v1 PBE-MD5-DES "${LEGACY[@]}"
encrypted 'PEM, PBE-SHA1-RC4-128' accepts pkcs8 -topk8 -v1 PBE-SHA1-RC4-128 "${LEGACY[@]}"
encrypted 'PEM, traditional encryption' rejects ec -aes256
for hash in SHA224 SHA512-224 SHA512-256; do
    export_as $hash.p12 -macalg $hash
    row "PKCS #12 with a $hash MAC" $hash.p12 root.pem
    encrypted "PEM, PBES2 with $hash" accepts pkcs8 -topk8 -v2 aes256 -v2prf hmacWith$hash
done

[[ $size == all ]] || exit 0

chain extensions="$HOST"$'\nextendedKeyUsage=codeSigning'
export_as own.p12 -name wrong
first=$dir
chain leaf=ED25519
export_as own.p12 -name right
import "$dir/own.p12" "$first/own.p12" PKCS12
row 'a store whose first key is not for servers' "../$first/own.p12" root.pem rejects accepts

for hash in sha256 sha384 sha512; do
    for root in P-256 P-384 P-521 RSA-2048; do
        good "signed by $root with $hash" root=$root sign=-$hash
    done
    good "PSS with $hash" root=RSA-2048 sign="-$hash $PSS -sigopt rsa_pss_saltlen:digest"
done
differs 'ECDSA with SHA-224' rejects accepts sign=-sha224
good 'PSS with SHA-224' root=RSA-2048 sign="-sha224 $PSS"
good 'RSA 2048' root=RSA-2048 leaf=RSA-2048
good 'RSA 3072' root=RSA-3072 leaf=RSA-3072
good 'RSA 4096' root=RSA-4096 leaf=RSA-4096 sign=-sha512
good 'RSASSA-PSS keys' root=RSA-PSS leaf=RSA-PSS
differs 'RSA 1024' accepts '2,048 to 8,192 bits' leaf=RSA-1024
differs 'RSA 4608' accepts 'RSA private key is not supported' leaf=RSA-4608
bad 'SHA-3' 'signature algorithm is not supported' root=RSA-2048 sign=-sha3-256
bad 'secp256k1' 'key type is not supported' leaf=secp256k1

good 'six intermediates' between=6
differs 'seven intermediates' accepts 'more than six' between=7
good 'a root of version 1' root_extensions=
bad 'a root that is no CA' 'not in the trust store' root_extensions=basicConstraints=CA:FALSE
chain between=1
cp "$dir/ca1.pem" "$dir/root.pem"
row 'an intermediate in the trust store' plain.pem root.pem
chain
row 'the leaf in the trust store, without its CA' plain.pem leaf.pem rejects
chain between=1
cat "$dir/key.pem" "$dir/leaf.pem" >"$dir/plain.pem"
row 'a missing intermediate' plain.pem root.pem rejects 'not in the trust store'

good 'no subject' subject=/ extensions=subjectAltName=critical,DNS:localhost
good 'a long serial number' sign="-set_serial 0x$(printf '7f%.0s' {1..24})"
good 'an OID with a large arc' extensions="$HOST"$'\n2.25.329800735698586629295641978511506172918=ASN1:NULL'
good 'a wildcard in a label' extensions='subjectAltName=DNS:local*'
good 'an intermediate for servers only' between=1 ca="$CA"$'\nextendedKeyUsage=serverAuth'
good 'a permitted email address and URI' between=1 extensions="$HOST,email:zk@example.org,URI:spiffe://example.org/zk" \
    ca="$CONSTRAINED,permitted;email:example.org,permitted;URI:example.org"
MAIL=(between=1 subject=/CN=localhost/emailAddress=zk@example.org "ca=$CONSTRAINED,excluded;email:example.org")
bad 'an excluded email address' "$FORBIDDEN" "${MAIL[@]}" extensions="$HOST,email:zk@example.org"
bad 'an excluded email address in the subject' "$FORBIDDEN" "${MAIL[@]}" extensions=
good 'the same beside alternative names' "${MAIL[@]}"
bad 'an address that is not permitted' "$FORBIDDEN" between=1 extensions="$HOST,IP:127.0.0.1" \
    ca="$CONSTRAINED,permitted;IP:10.0.0.0/255.0.0.0"
bad 'clientAuth alone' 'serverAuth' extensions="$HOST"$'\nextendedKeyUsage=clientAuth'
differs 'name constraints in the root' accepts "$FORBIDDEN" root_extensions="$CONSTRAINED,permitted;DNS:example.org"
good 'a required policy that is present' between=1 \
    extensions="$HOST"$'\ncertificatePolicies=1.3.6.1.4.1.32473.1' \
    ca="$CA"$'\ncertificatePolicies=1.3.6.1.4.1.32473.1\npolicyConstraints=critical,requireExplicitPolicy:0'
differs 'no digitalSignature' rejects accepts extensions="$HOST"$'\nkeyUsage=critical,keyEncipherment'

for leaf in RSA-2048 P-256 P-384 P-521 ED25519 RSA-PSS; do
    chain leaf=$leaf between=1
    export_as own.p12
    import "$dir/own.p12" "$dir/own.jks" JKS
    row "JKS with $leaf" own.jks root.pem
    import "$dir/own.jks" "$dir/java.p12" PKCS12
    row "keytool's PKCS #12 with $leaf" java.p12 root.pem
done
chain leaf=RSA-2048
row 'PEM' plain.pem root.pem
for kind in jks pkcs12; do
    file=trust.${kind/pkcs/p}
    java_tool -importcert -file "$dir/root.pem" -keystore "$dir/$file" -storetype $kind -storepass changeit
    row "a $kind trust store" plain.pem "$file"
done
export_as legacy.p12 -legacy
row 'PKCS #12 with RC2 and triple DES' legacy.p12 root.pem
export_as sha512.p12 -macalg sha512
row 'PKCS #12 with a SHA-512 MAC' sha512.p12 root.pem
for scheme in HmacSHA224AndAES_128 HmacSHA384AndAES_256 MD5AndDES SHA1AndRC4_128; do
    java_tool -importkeystore "${PASSWORDS[@]}" -srckeystore "$dir/sha512.p12" -destkeystore "$dir/$scheme.p12" \
        -J-Dkeystore.pkcs12.{key,cert}ProtectionAlgorithm=PBEWith$scheme
    row "keytool's PKCS #12 with $scheme" $scheme.p12 root.pem
done
export_as open.p12 -certpbe NONE -nomac
row 'PKCS #12 without a MAC' open.p12 root.pem
for scheme in PBE-SHA1-3DES PBE-SHA1-RC2-40 PBE-SHA1-RC2-128 PBE-SHA1-RC4-40; do
    encrypted "PEM, $scheme" accepts pkcs8 -topk8 -v1 $scheme "${LEGACY[@]}"
done
encrypted 'PEM, PBES2' accepts pkcs8 -topk8 -v2 aes256
encrypted 'PEM, traditional triple DES' rejects rsa -traditional -des3

for kind in RSA:-keysize:3072 EC:-groupname:secp521r1; do
    IFS=: read -ra options <<<"$kind"
    dir=$((count += 1))
    mkdir "$dir"
    store=(-keystore "$dir/own.p12" -storepass changeit)
    new=(-genkeypair "${store[@]}" -keyalg "${options[@]}" -ext san=dns:localhost)
    java_tool "${new[@]}" -alias a -dname CN=expired -startdate -9d -validity 1
    java_tool "${new[@]}" -alias b -dname CN=zk1
    java_tool "${new[@]}" -alias c -dname CN=future -startdate +9d
    java_tool -exportcert "${store[@]}" -alias b -rfc -file "$dir/valid.pem"
    row "keytool's self-signed ${options[0]} certificates, of which one is valid" own.p12 valid.pem
done
row 'a key store as the trust store' own.p12 own.p12 rejects
