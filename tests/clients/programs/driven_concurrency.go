// Calls upstream's concurrency package as its input says: driven_concurrency TTL_SECONDS
//
// tests/programs/driver.py describes the lines.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/status"
)

var ctx = context.Background()

type client struct {
	name     string
	session  *concurrency.Session
	releases sync.Map // by the name of a lock or an election
}

func describe(err error) string {
	if err == nil {
		return ""
	}
	code := status.Code(err)
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		code = known.Code()
	}
	return fmt.Sprintf("%v: %q", code, err)
}

func (c *client) call(verb, argument string) (err error) {
	switch verb {
	case "connect":
		err = c.connect(strings.Split(argument, ","))
	case "put":
		_, err = c.session.Client().Put(ctx, argument, c.name)
	case "lock":
		mutex := concurrency.NewMutex(c.session, argument)
		c.releases.Store(argument, mutex.Unlock)
		err = mutex.Lock(ctx)
	case "campaign":
		election := concurrency.NewElection(c.session, argument)
		c.releases.Store(argument, election.Resign)
		err = election.Campaign(ctx, c.name)
	case "unlock", "resign":
		release, _ := c.releases.Load(argument)
		err = release.(func(context.Context) error)(ctx)
	case "watch":
		go c.watch(argument)
	case "observe":
		go c.observe(argument)
	default:
		panic(verb)
	}
	return err
}

func (c *client) connect(endpoints []string) error {
	ttlSeconds, err := strconv.Atoi(os.Args[1])
	if err != nil {
		return err
	}
	connection, err := clientv3.NewFromURLs(endpoints)
	if err != nil {
		return err
	}
	if c.session, err = concurrency.NewSession(connection, concurrency.WithTTL(ttlSeconds)); err != nil {
		return err
	}
	go func() {
		<-c.session.Done()
		fmt.Println("error", c.name, "keep-alive ended")
	}()
	return nil
}

func (c *client) watch(prefix string) {
	for response := range c.session.Client().Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if response.Err() != nil {
			fmt.Println("error", c.name, "watch", describe(response.Err()))
		}
		for _, event := range response.Events {
			fmt.Println("event", c.name, event.Kv.ModRevision)
		}
	}
	fmt.Println("error", c.name, "watch ended")
}

func (c *client) observe(election string) {
	for response := range concurrency.NewElection(c.session, election).Observe(ctx) {
		fmt.Println("leader", c.name, string(response.Kvs[0].Value))
	}
	fmt.Println("error", c.name, "observe ended")
}

func main() {
	clients := map[string]*client{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		number, name, verb, argument := words[0], words[1], words[2], words[3]
		if clients[name] == nil {
			clients[name] = &client{name: name}
		}
		caller := clients[name]
		go func() { fmt.Println("done", number, describe(caller.call(verb, argument))) }()
	}
}
