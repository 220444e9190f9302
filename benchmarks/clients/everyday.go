// The updates of a Kubernetes API server, by upstream's clientv3 with mutual TLS:
//
//	everyday ENDPOINTS CA CERT KEY
//
// Each line of input has a number of updates, and the seconds over which to spread them. The answer is a JSON list of
// their latencies in seconds. The program exits if an update fails, or if its event is wrong or missing.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	resourceCount = 20
	objectCount   = 10
	valueBytesMin = 500
	valueBytesMax = 3500
	patience      = time.Minute
)

// An API server has one client and one watch for each kind of resource.
type resource struct {
	prefix    string
	client    *clientv3.Client
	events    clientv3.WatchChan
	revisions [objectCount]int64
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// makeValue returns JSON of this size, with the fields of a pod. Its UID fills what the containers leave.
func makeValue(size int) string {
	const frame = `{"kind":"Pod","metadata":{"uid":"%s"},"spec":{"containers":[%s]}}`
	const container = `{"name":"app-%d","image":"registry.example/shop@sha256:%s","ports":[{"containerPort":%d}]}`
	room := size - len(fmt.Sprintf(frame, "", ""))
	var containers []string
	for {
		next := fmt.Sprintf(container, len(containers), drawHex(64), 8000+len(containers))
		if len(next) >= room {
			break
		}
		containers = append(containers, next)
		room -= len(next) + len(",")
	}
	list := strings.Join(containers, ",")
	return fmt.Sprintf(frame, drawHex(size-len(fmt.Sprintf(frame, "", list))), list)
}

func drawHex(count int) string {
	digits := make([]byte, count)
	for at := range digits {
		digits[at] = "0123456789abcdef"[rand.Intn(16)]
	}
	return string(digits)
}

func connect(config clientv3.Config, prefix string) *resource {
	client := must(clientv3.New(config))
	events := client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithPrevKV())
	return &resource{prefix: prefix, client: client, events: events}
}

// update returns the time until the response, which does not include the wait for the event.
func (r *resource) update(object int, value string) time.Duration {
	key := fmt.Sprintf("%s%d", r.prefix, object)
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", r.revisions[object])
	txn := r.client.Txn(context.Background()).If(isUnchanged).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key))
	began := time.Now()
	response := must(txn.Commit())
	latency := time.Since(began)
	if !response.Succeeded {
		log.Fatalf("%s was changed by someone else", key)
	}
	r.revisions[object] = response.Header.Revision
	if seen := <-r.events; len(seen.Events) != 1 || seen.Events[0].Kv.ModRevision != response.Header.Revision {
		log.Fatalf("the watch does not show the update of %s", key)
	}
	return latency
}

func runTurn(resources []*resource, random *rand.Rand, updates int, length time.Duration) (seconds []float64) {
	defer time.AfterFunc(length+patience, func() { log.Fatal("a response or an event is missing") }).Stop()
	due := time.Now()
	for range updates {
		value := makeValue(valueBytesMin + random.Intn(valueBytesMax-valueBytesMin))
		latency := resources[random.Intn(resourceCount)].update(random.Intn(objectCount), value)
		seconds = append(seconds, latency.Seconds())
		due = due.Add(length / time.Duration(updates))
		time.Sleep(time.Until(due))
	}
	return seconds
}

func main() {
	files := transport.TLSInfo{TrustedCAFile: os.Args[2], CertFile: os.Args[3], KeyFile: os.Args[4]}
	config := clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), TLS: must(files.ClientConfig()), Logger: zap.NewNop()}
	connecting := time.AfterFunc(patience, func() { log.Fatal("cannot create the watches") })
	resources := make([]*resource, resourceCount)
	for at := range resources {
		resources[at] = connect(config, fmt.Sprintf("/registry/kind%d/", at))
	}
	connecting.Stop()
	random := rand.New(rand.NewSource(0)) // every cluster gets the same updates
	for {
		var updates int
		var seconds float64
		if _, err := fmt.Scanln(&updates, &seconds); err != nil {
			return
		}
		latencies := runTurn(resources, random, updates, time.Duration(seconds*float64(time.Second)))
		fmt.Printf("%s\n", must(json.Marshal(latencies)))
	}
}
