// Runs each fault of upstream's robustness suite, which by itself picks one at random for each scenario.
// tools/robustness.sh copies this file into the suite's package. The traffic and the checks are upstream's.

package robustness

import (
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// Each write with an unknown outcome multiplies the orders that the linearization must try. With upstream's limits of
// 200 ms and 1,000 requests a second, a busy machine causes so many that the check times out.
const (
	requestTimeout       = 2 * time.Second
	requestsPerSecondMax = 200
)

// The log in memory is cut after so many entries. The suite waits until a follower lags by the snapshot count plus the
// catch-up entries. So with a smaller snapshot count, the follower may not need a snapshot.
const logCutEntries = 100

var (
	// The faults that make a follower install a snapshot.
	snapshotFaults = []failpoint.Failpoint{
		failpoint.BlackholeUntilSnapshot, failpoint.RaftBeforeSaveSnapPanic, failpoint.RaftAfterSaveSnapPanic,
		failpoint.RaftAfterWALReleasePanic, failpoint.ApplyBeforeOpenSnapshot, failpoint.RaftBeforeApplySnapPanic,
		failpoint.RaftAfterApplySnapPanic,
	}
	// These need a compaction in several batches, with commits between them.
	batchFaults = []failpoint.Failpoint{
		failpoint.CompactBeforeCommitBatchPanic, failpoint.CompactAfterCommitBatchPanic,
		failpoint.BatchCompactBeforeSetFinishedCompactPanic,
	}
	sendFaults      = []failpoint.Failpoint{failpoint.RaftBeforeLeaderSendPanic, failpoint.RaftBeforeFollowerSendPanic}
	downgradeFaults = []failpoint.Failpoint{failpoint.MemberDowngrade, failpoint.MemberDowngradeUpgrade}
	// These need no failpoint, so some members of the cluster can be upstream's.
	mixedFaults = []failpoint.Failpoint{
		failpoint.BlackholePeerNetwork, failpoint.DelayPeerNetwork, failpoint.DropPeerNetwork, failpoint.MemberReplace,
	}
	clusterFaults = slices.Concat(snapshotFaults, sendFaults, downgradeFaults, mixedFaults,
		[]failpoint.Failpoint{failpoint.BeforeApplyOneConfChangeSleep})

	round = 0
)

func TestEachFault(t *testing.T) {
	testRunner.BeforeTest(t)
	round++
	// Upstream lists one of its faults only among its regressions.
	for _, fault := range append(failpoint.All, failpoint.BatchCompactBeforeSetFinishedCompactPanic) {
		t.Run(nameOf(fault), func(t *testing.T) { run(t, drawScenario(t, fault)) })
	}
}

// TestPastBugs runs the scenarios that reproduced bugs of upstream.
func TestPastBugs(t *testing.T) {
	testRunner.BeforeTest(t)
	for _, scenario := range scenarios.Regression(t) {
		t.Run(scenario.Name, func(t *testing.T) { run(t, scenario) })
	}
}

// nameOf tells apart the faults that share a name upstream.
func nameOf(fault failpoint.Failpoint) string {
	switch fault {
	case failpoint.BlackholeUntilSnapshot:
		return "blackholeUntilSnapshot"
	case failpoint.BatchCompactBeforeSetFinishedCompactPanic:
		return "batchCompactBeforeSetFinishedCompact=panic"
	}
	return fault.Name()
}

// drawScenario returns one of upstream's random scenarios, changed so that the fault can strike.
func drawScenario(t *testing.T, fault failpoint.Failpoint) scenarios.TestScenario {
	candidates := slices.DeleteFunc(scenarios.Exploratory(t), func(candidate scenarios.TestScenario) bool {
		return candidate.Cluster.ClusterSize == 1 && slices.Contains(clusterFaults, fault)
	})
	scenario := candidates[rand.Intn(len(candidates))]
	scenario.Failpoint = fault
	cluster, server := &scenario.Cluster, &scenario.Cluster.ServerConfig

	// In the first round, each fault must strike a member of ours.
	if round > 1 && slices.Contains(mixedFaults, fault) {
		cluster.GoFailEnabled = false
	} else {
		cluster.Version, cluster.InitialLeaderIndex = e2e.CurrentVersion, -1
	}
	switch {
	case slices.Contains(snapshotFaults, fault):
		server.SnapshotCount, server.SnapshotCatchUpEntries = logCutEntries, logCutEntries
	case slices.Contains(sendFaults, fault):
		// The chosen member must keep its role until the strike.
		server.TickMs, server.ElectionMs = 100, 2000
	case slices.Contains(downgradeFaults, fault):
		server.SnapshotCatchUpEntries = etcdserver.DefaultSnapshotCatchUpEntries
	case fault == failpoint.BeforeApplyOneConfChangeSleep:
		// Only a restart without a snapshot applies the founding changes again.
		server.SnapshotCount = etcdserver.DefaultSnapshotCount
	case strings.HasPrefix(fault.Name(), "compact"):
		// The fault brings its own compaction.
		scenario.Profile.Compaction, cluster.PeerProxy = nil, false
		if slices.Contains(batchFaults, fault) {
			server.CompactionBatchLimit, server.BackendBatchInterval = 10, 10*time.Millisecond
		}
	}
	return scenario
}

func run(t *testing.T, scenario scenarios.TestScenario) {
	t.Logf("scenario %s, versions %q", scenario.Name, scenario.Cluster.Version)
	boundTraffic(&scenario.Profile)
	strikes := filepath.Join(t.TempDir(), "strikes")
	logger := zaptest.NewLogger(t)
	scenario.Cluster.Logger = logger
	scenario.Cluster.EnvVars = map[string]string{"FAILPOINT_STRIKES": strikes}
	scenario.Cluster.GoFailClientTimeout = 30 * time.Second

	cluster, err := e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(&scenario.Cluster))
	require.NoError(t, err)
	defer forcestopCluster(cluster)
	testRobustness(t.Context(), t, logger, scenario, cluster)
	checkStrike(t, scenario.Failpoint, strikes, cluster)

	// No fault corrupts a file. A repair would hide a wrong recovery from the suite, and so would a caught exception.
	require.Empty(t, findLogged(cluster, "self-repair"))
	require.Empty(t, findLogged(cluster, "Traceback"))
}

func checkStrike(t *testing.T, fault failpoint.Failpoint, strikes string, cluster *e2e.EtcdProcessCluster) {
	if isFailpoint := strings.Contains(fault.Name(), "="); isFailpoint {
		recorded, _ := os.ReadFile(strikes)
		require.Contains(t, string(recorded), fault.Name(), "the failpoint did not strike")
	} else if fault == failpoint.BlackholeUntilSnapshot && cluster.Cfg.ServerConfig.SnapshotCount >= logCutEntries {
		require.NotEmpty(t, findLogged(cluster, "applying snapshot"), "no member needed a snapshot")
	}
}

func boundTraffic(profile *traffic.Profile) {
	traffic.RequestTimeout = requestTimeout
	limits := *profile.KeyValue
	limits.MinimalQPS = 1 // the verdict must not depend on the speed of the machine
	limits.MaximalQPS = min(limits.MaximalQPS, requestsPerSecondMax)
	limits.BurstableQPS = min(limits.BurstableQPS, requestsPerSecondMax)
	profile.KeyValue = &limits
}

// findLogged returns the lines with the text that the members have logged since their last start.
func findLogged(cluster *e2e.EtcdProcessCluster, text string) (found []string) {
	for _, member := range cluster.Procs {
		if !member.IsRunning() {
			continue // the suite's comparison of the hashes has failed
		}
		for _, line := range member.Logs().Lines() {
			if strings.Contains(line, text) {
				found = append(found, line)
			}
		}
	}
	return found
}
