#!/bin/sh
# Runs in the servers' image. Copies its server and modules, with their libraries and loader, so that they run in another image.
# Usage: copy-engine.sh DIRECTORY redis|valkey [MODULE...]
# The server is then DIRECTORY/bin/PRODUCT-server, and each module has its old path below DIRECTORY/modules.
set -eu
target=$1 product=$2
shift 2
server=$(command -v "$product-server") || { echo "the image has no $product-server in its PATH" && exit 1; }
mkdir -p "$target/bin" "$target/lib" "$target/libexec"

# Not all images have ldd. With this variable, glibc's loader lists the libraries; musl's needs an option.
list=$(LD_TRACE_LOADED_OBJECTS=1 "$server" --version)
for musl in /lib/ld-musl-*.so.1; do
    case $list in *'(0x'*) ;; *) list=$("$musl" --list "$server" 2>/dev/null) || list= ;; esac
done
loader=$(echo "$list" | sed -n 's|^[^/]*\(/[^ ]*/ld[-.6][^ /]*\) .*|\1|p' | head -n 1)

copy_libraries() { # reads such a list
    sed -n 's|.*[[:space:]]\(/[^ ]*\) (0x.*|\1|p' | while read -r file; do
        [ -e "$target/lib/${file##*/}" ] || cp "$file" "$target/lib/"
    done
}

echo "$list" | copy_libraries
for module in "$@"; do
    [ -f "$module" ] || continue # it is on a volume of the servers
    mkdir -p "$target/modules${module%/*}"
    cp "$module" "$target/modules$module"
    case $loader in
    *musl*) "$loader" --list "$module" ;;
    ?*) LD_TRACE_LOADED_OBJECTS=1 "$loader" "$module" ;;
    esac 2>/dev/null | copy_libraries
done

# Its name tells the program what to do. The server comes last, so it exists only in a complete copy.
cp "$server" "$target/libexec/$product-server"
ln -f "$target/libexec/$product-server" "$target/libexec/$product-check-rdb"
for name in "$product-check-rdb" "$product-server"; do
    {
        echo '#!/bin/sh'
        # shardwright searches a server's file for this directive.
        ! grep -qF cluster-bus-port-protected-mode "$server" || echo '# knows cluster-bus-port-protected-mode'
        echo "top=\${0%/bin/*}"
        echo 'export LC_ALL=C'
        printf 'exec '
        [ -z "$loader" ] || printf '%s ' "\"\$top/lib/${loader##*/}\" --library-path \"\$top/lib\""
        echo "\"\$top/libexec/$name\" \"\$@\""
    } >"$target/bin/new"
    chmod -R a+rx "$target"/*
    mv "$target/bin/new" "$target/bin/$name"
done
