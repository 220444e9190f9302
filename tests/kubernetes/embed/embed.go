// Package embed stands in for etcd's package of this name, so Kubernetes' storage tests run unchanged on any etcd.
//
// Those tests embed a member for each case. Here the member is a process, whose command begins with the lines of
// STORAGE_TEST_ETCD. Only the names that the tests use exist, so a test that sets another option does not compile.
package embed

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const pause = 20 * time.Millisecond

type Config struct {
	Name, Dir, InitialCluster             string
	ListenClientUrls, AdvertiseClientUrls []url.URL
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	UnsafeNoFsync                         bool
	WatchProgressNotifyInterval           time.Duration
	ClientTLSInfo                         transport.TLSInfo // The tests only read it.
	ZapLoggerBuilder                      any               // The member logs into Dir.
}

func NewConfig() *Config { return &Config{Name: "default"} }

func NewZapLoggerBuilder(logger any) any { return logger }

func (config *Config) InitialClusterFromName(name string) string {
	return name + "=" + join(config.AdvertisePeerUrls)
}

func (config *Config) flags() []string {
	flags := []string{
		"--name=" + config.Name,
		"--data-dir=" + filepath.Join(config.Dir, "data"),
		"--initial-cluster=" + config.InitialCluster,
		"--listen-client-urls=" + join(config.ListenClientUrls),
		"--advertise-client-urls=" + join(config.AdvertiseClientUrls),
		"--listen-peer-urls=" + join(config.ListenPeerUrls),
		"--initial-advertise-peer-urls=" + join(config.AdvertisePeerUrls),
		fmt.Sprint("--unsafe-no-fsync=", config.UnsafeNoFsync),
	}
	if interval := config.WatchProgressNotifyInterval; interval != 0 {
		flags = append(flags, fmt.Sprint(os.Getenv("STORAGE_TEST_PROGRESS_FLAG"), "=", interval))
	}
	return flags
}

func join(urls []url.URL) string {
	var texts []string
	for _, each := range urls {
		texts = append(texts, each.String())
	}
	return strings.Join(texts, ",")
}

// Etcd is one member. Upstream's type has a server, which has a cluster. Here it is all three.
type Etcd struct {
	Server    *Etcd
	clientURL string
	logPath   string
	pid       int
	ready     chan struct{}
	failure   chan error
}

func StartEtcd(config *Config) (*Etcd, error) {
	member := &Etcd{
		clientURL: join(config.AdvertiseClientUrls),
		logPath:   filepath.Join(config.Dir, "log"),
		ready:     make(chan struct{}),
		failure:   make(chan error),
	}
	command := append(strings.Split(os.Getenv("STORAGE_TEST_ETCD"), "\n"), config.flags()...)
	member.Server, member.pid = member, ask(request{"start": command, "log": member.logPath}).Pid
	for !member.isHealthy() {
		if err := member.explainExit(); err != nil {
			return nil, err
		}
		time.Sleep(pause)
	}
	close(member.ready)
	return member, nil
}

func (member *Etcd) isHealthy() bool {
	answer, err := http.Get(member.clientURL + "/health")
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// explainExit returns nil while the member runs.
func (member *Etcd) explainExit() error {
	code := ask(request{"poll": member.pid}).Code
	if code == nil {
		return nil
	}
	log, _ := os.ReadFile(member.logPath)
	return fmt.Errorf("the member has exited with %d:\n%s", *code, log)
}

// Close panics if the member has ended by itself. A test that has not noticed that must still fail.
func (member *Etcd) Close() {
	check(member.explainExit())
	ask(request{"signal": syscall.SIGKILL, "pid": member.pid})
	for member.explainExit() == nil {
		time.Sleep(pause)
	}
	close(member.failure)
}

func (member *Etcd) Stop()                        { member.Close() }
func (member *Etcd) ReadyNotify() <-chan struct{} { return member.ready }
func (member *Etcd) Err() <-chan error            { return member.failure }
func (member *Etcd) Cluster() *Etcd               { return member }
func (member *Etcd) ClientURLs() []string         { return []string{member.clientURL} }
