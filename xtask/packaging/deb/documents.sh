#!/bin/sh
# Copies the manual and the changelog for the Debian package: documents.sh DIRECTORY
# The manual lies directly in DIRECTORY. A link to a file that the package lacks becomes its name.
# The notes in docs/apache/ are for contributors, and are left out.
set -eu
umask 022
mkdir -p "$1"
target=$(cd "$1" && pwd)
cd "$(dirname "$0")/../../../docs"

# Rewrites the links that leave the manual. $1 leads from the page to docs/, such as "../".
relink() {
    root=$(printf '%s../' "$1" | sed 's/\./\\./g')
    # The text of a link may span lines, so read the whole page first.
    sed -E -e ':a' -e '$!{' -e 'N' -e 'ba' -e '}' \
        -e "s@\\]\\(${root}docs/@]($1@g" \
        -e "s@\\]\\(${root}CHANGELOG@]($1CHANGELOG@g" \
        -e "s@\\]\\((\\.\\./)*apache/@]($1../docs/apache/@g" \
        -e "s@\\[([^][]*)\\]\\($root([^)#]*)[^)]*\\)@\\1 (\`\\2\` in the source)@g"
}

find . -type f ! -path './apache/*' | while read -r file; do
    mkdir -p "$target/${file%/*}"
    case $file in
    *.md) relink "$(echo "${file#./}" | sed -E 's@[^/]*$@@; s@[^/]+@..@g')" <"$file" ;;
    *) cat "$file" ;;
    esac >"$target/$file"
done
sed -E 's@\]\(([^):#]+[)#])@](../\1@g' ../CHANGELOG.md | relink "" >"$target/CHANGELOG.md"
