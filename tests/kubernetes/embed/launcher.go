package embed

import (
	"encoding/json"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// The tests start more than a hundred members. etcdkit's launcher imports etcd only once for all of them, and kills them
// when the tests end. Its protocol is in src/etcdkit/cli/etcd/launcher.py.
const runLauncher = "from etcdkit.cli.etcd.launcher import main; main(3)"

type request map[string]any

type response struct {
	Pid  int
	Code *int // nil while the process runs
}

var launcherLock sync.Mutex

var launcher = sync.OnceValue(func() *os.File {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(err)
	its := os.NewFile(uintptr(pair[1]), "launcher")
	defer its.Close()
	command := exec.Command(os.Getenv("STORAGE_TEST_PYTHON"), "-P", "-c", runLauncher)
	command.ExtraFiles, command.Stderr = []*os.File{its}, os.Stderr
	check(command.Start())
	return os.NewFile(uintptr(pair[0]), "launcher")
})

func ask(question request) (answer response) {
	launcherLock.Lock()
	defer launcherLock.Unlock()
	check(json.NewEncoder(launcher()).Encode(question))
	check(json.NewDecoder(launcher()).Decode(&answer))
	return answer
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
