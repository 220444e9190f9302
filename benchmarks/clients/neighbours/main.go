// One group of clients for the table of neighbours. Its argument is a group of benchmarks/neighbours/rows.py, as JSON.
//
// It writes its data, and logs "ready". It begins after a line of input, and finishes when the input ends.
// At the first error or wrong result, it logs the cause and exits with 1.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var group struct {
	Kind, Pace, Route string
	Clients, Calls    int
	Keys, Size        int
	Period, Seconds   float64
	Prefix, Password  string
	Leader, Address   string
}

var (
	ctx    = context.Background()
	ending = make(chan struct{})
	// It writes the data, directly at the leader and at full speed.
	owner *clientv3.Client
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// connect logs in only if authentication is on.
func connect(address, user string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints: []string{address}, Username: user, Password: group.Password, Logger: zap.NewNop(),
	}))
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

// together runs all calls at once, and waits for them.
func together(count int, work func(number int)) {
	var running sync.WaitGroup
	for number := range count {
		running.Go(func() { work(number) })
	}
	running.Wait()
}

func isEnding() bool {
	select {
	case <-ending:
		return true
	default:
		return false
	}
}

// repeat starts the work at most once in each period, until the row ends. It never abandons it.
func repeat(periodSeconds float64, work func()) {
	for {
		next := time.After(duration(periodSeconds))
		work()
		select {
		case <-ending:
		case <-next:
		}
		if isEnding() {
			return
		}
	}
}

func main() {
	log.SetFlags(0)
	check(json.Unmarshal([]byte(os.Args[1]), &group))
	owner = connect(group.Leader, "root")
	run := kinds[group.Kind]()
	log.Print("ready")
	input := bufio.NewReader(os.Stdin)
	must(input.ReadString('\n'))
	go func() {
		must(io.Copy(io.Discard, input))
		checkProgress()
		if group.Pace == "hung" {
			os.Exit(0)
		}
		close(ending)
	}()
	run()
	<-ending
}
