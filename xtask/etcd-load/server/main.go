// Command server is etcd itself, at the version in go.mod, with its usual flags.
// `cargo xtask bench` builds it, and starts it on loopback addresses.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
