// Command etcd-load is `load drive` for etcd: it takes the same options, uses the same keys and
// value sizes, and prints the same JSON. `cargo xtask bench` builds and runs it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
)

// How long etcd may take to answer, beyond the duration of the load.
const timeout = 20 * time.Second

var (
	servers      = flag.String("servers", "", "client addresses, comma-separated; connections are spread over them")
	pids         = flag.String("pids", "", "the servers' process IDs, comma-separated")
	connections  = flag.Int("connections", 32, "gRPC connections")
	depth        = flag.Int("depth", 16, "requests in flight per connection")
	mix          = flag.String("mix", "get=100", "get=100 or set=100")
	linearizable = flag.Bool("linearizable", false, "linearizable instead of serializable reads")
	valueBytes   = flag.Int("value", 100, "bytes per value")
	nodes        = flag.Int("nodes", 1000, "keys to read or write; they are created first")
	warmUpMs     = flag.Int("warm-up-ms", 1000, "duration of the warm-up")
	ms           = flag.Int("ms", 5000, "duration of the measurement")
)

// outcome holds the results. Times are in microseconds, and CPU times are per operation.
type outcome struct {
	Operations int     `json:"operations"`
	Errors     int     `json:"errors"` // Always 0: a failed request ends the program.
	Seconds    float64 `json:"seconds"`
	PerSecond  float64 `json:"per_second"`
	ServerUs   float64 `json:"server_us"`
	ThreadUs   float64 `json:"server_thread_us"` // Always 0: only Vivarium has such a thread.
	LoadUs     float64 `json:"load_us"`
	P50        int64   `json:"p50"`
	P90        int64   `json:"p90"`
	P99        int64   `json:"p99"`
	P999       int64   `json:"p999"`
	Max        int64   `json:"max"`
	Resident   []int   `json:"resident"`
}

type request func(ctx context.Context, client *clientv3.Client, key string) error

func main() {
	flag.Parse()
	log.SetFlags(0)
	// The servers share the CPUs with this program, so trade memory for CPU time.
	debug.SetGCPercent(800)
	// Like `load`, run in a separate session, which the kernel schedules apart from the servers.
	// This fails only if a shell started the program, and then it does not matter.
	_, _ = unix.Setsid()

	data := make([]byte, *valueBytes)
	for index := range data {
		data[index] = byte(rand.Uint32())
	}
	value := string(data)
	put := func(ctx context.Context, client *clientv3.Client, key string) error {
		_, err := client.Put(ctx, key, value)
		return err
	}
	send, known := map[string]request{"get=100": get, "set=100": put}[*mix]
	if !known {
		log.Fatalf("unsupported mix %q; use get=100 or set=100", *mix)
	}
	var processes []int
	for pid := range strings.SplitSeq(*pids, ",") {
		processes = append(processes, must(strconv.Atoi(pid)))
	}
	keys := make([]string, *nodes)
	for number := range keys {
		keys[number] = fmt.Sprintf("/load/v%dn%09d", *valueBytes, number)
	}

	clients := connect()
	prepare(clients, keys, value)
	drive(clients, keys, send, *warmUpMs)
	result := measure(processes, func() []time.Duration { return drive(clients, keys, send, *ms) })
	fmt.Println(string(must(json.Marshal(result))))
}

func get(ctx context.Context, client *clientv3.Client, key string) error {
	var options []clientv3.OpOption
	if !*linearizable {
		options = append(options, clientv3.WithSerializable())
	}
	reply, err := client.Get(ctx, key, options...)
	if err == nil && len(reply.Kvs) != 1 {
		return errors.New("key not found: " + key)
	}
	return err
}

// connect pins each connection to one member, as a ZooKeeper session is.
func connect() []*clientv3.Client {
	addresses := strings.Split(*servers, ",")
	clients := make([]*clientv3.Client, *connections)
	for index := range clients {
		endpoints := []string{addresses[index%len(addresses)]}
		clients[index] = must(clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: timeout}))
	}
	return clients
}

// prepare creates the keys unless they exist, and waits until every member has them.
func prepare(clients []*clientv3.Client, keys []string, value string) {
	// etcd accepts 128 operations per transaction.
	const batch = 100
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	last := keys[len(keys)-1]
	if must(clients[0].Get(ctx, last)).Count == 0 {
		for chunk := range slices.Chunk(keys, batch) {
			var puts []clientv3.Op
			for _, key := range chunk {
				puts = append(puts, clientv3.OpPut(key, value))
			}
			must(clients[0].Txn(ctx).Then(puts...).Commit())
		}
	}
	for _, client := range clients {
		must(client.Get(ctx, last))
	}
}

// drive keeps `depth` requests in flight on each connection, and returns their latencies.
func drive(clients []*clientv3.Client, keys []string, send request, ms int) []time.Duration {
	end := time.Now().Add(time.Duration(ms) * time.Millisecond)
	// A deadline would travel with every request and cost the server a timer.
	watchdog := time.AfterFunc(time.Until(end)+timeout, func() { log.Fatal("etcd does not answer") })
	defer watchdog.Stop()
	latencies := make([][]time.Duration, len(clients)**depth)
	var workers sync.WaitGroup
	for worker := range latencies {
		client := clients[worker%len(clients)]
		workers.Go(func() {
			for sent := time.Now(); sent.Before(end); {
				if err := send(context.Background(), client, keys[rand.N(len(keys))]); err != nil {
					log.Fatalf("a request to etcd failed: %v", err)
				}
				now := time.Now()
				latencies[worker] = append(latencies[worker], now.Sub(sent))
				sent = now
			}
		})
	}
	workers.Wait()
	return slices.Concat(latencies...)
}

func measure(servers []int, load func() []time.Duration) outcome {
	self := []int{os.Getpid()}
	serversBefore, selfBefore, start := cpuMicros(servers), cpuMicros(self), time.Now()
	latencies := load()
	seconds := time.Since(start).Seconds()
	serverUs, loadUs := cpuMicros(servers)-serversBefore, cpuMicros(self)-selfBefore
	if len(latencies) == 0 {
		log.Fatal("no request was sent; raise --ms")
	}
	slices.Sort(latencies)
	operations := float64(len(latencies))
	at := func(quantile float64) int64 { return latencies[int(quantile*(operations-1))].Microseconds() }
	result := outcome{
		Operations: len(latencies),
		Seconds:    seconds,
		PerSecond:  operations / seconds,
		ServerUs:   serverUs / operations,
		LoadUs:     loadUs / operations,
		P50:        at(0.5),
		P90:        at(0.9),
		P99:        at(0.99),
		P999:       at(0.999),
		Max:        at(1),
	}
	for _, pid := range servers {
		result.Resident = append(result.Resident, residentBytes(pid))
	}
	return result
}

// cpuMicros returns the total user and system time of the processes.
func cpuMicros(processes []int) float64 {
	var nanos int64
	for _, pid := range processes {
		// The clock that clock_getcpuclockid(3) returns on Linux, and that `load` reads.
		clock := int32(^pid<<3 | 2)
		var spent unix.Timespec
		if err := unix.ClockGettime(clock, &spent); err != nil {
			log.Fatalf("cannot read the CPU time of process %d: %v", pid, err)
		}
		nanos += spent.Nano()
	}
	return float64(nanos) / 1e3
}

func residentBytes(pid int) int {
	pages := strings.Fields(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)))))
	return must(strconv.Atoi(pages[1])) * os.Getpagesize()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
