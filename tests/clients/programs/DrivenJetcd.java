// Calls jetcd as its input says: DrivenJetcd TTL_SECONDS. tests/programs/driver.py describes the lines.

import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;

public class DrivenJetcd {
    private static long ttlSeconds;

    private final String name;
    private final Map<String, ByteSequence> locks = new ConcurrentHashMap<>();
    private final Map<String, LeaderKey> elections = new ConcurrentHashMap<>();
    private volatile Client client;
    private volatile long lease;

    private DrivenJetcd(String name) {
        this.name = name;
    }

    public static void main(String[] arguments) {
        ttlSeconds = Long.parseLong(arguments[0]);
        var clients = new ConcurrentHashMap<String, DrivenJetcd>();
        var threads = Executors.newCachedThreadPool();
        var input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] words = input.nextLine().split(" ");
            threads.execute(() -> {
                try {
                    clients.computeIfAbsent(words[1], DrivenJetcd::new).call(words[2], words[3]);
                    say("done", words[0], "");
                } catch (Exception error) {
                    say("done", words[0], describe(error));
                }
            });
        }
        System.exit(0);
    }

    private static void say(String kind, String subject, Object text) {
        System.out.println(kind + " " + subject + " " + text.toString().replace('\n', ' '));
    }

    private static String describe(Throwable error) {
        if (error instanceof ExecutionException) {
            return describe(error.getCause());
        }
        Object code = error instanceof EtcdException known ? known.getErrorCode() : Status.fromThrowable(error).getCode();
        return code + ": " + error;
    }

    private void call(String verb, String argument) throws Exception {
        var key = ByteSequence.from(argument, UTF_8);
        var value = ByteSequence.from(name, UTF_8);
        switch (verb) {
            case "connect" -> connect(argument.split(","));
            case "put" -> client.getKVClient().put(key, value).get();
            case "lock" -> locks.put(argument, client.getLockClient().lock(key, lease).get().getKey());
            case "unlock" -> client.getLockClient().unlock(locks.get(argument)).get();
            case "campaign" ->
                elections.put(argument, client.getElectionClient().campaign(key, lease, value).get().getLeader());
            case "resign" -> client.getElectionClient().resign(elections.get(argument)).get();
            case "watch" -> watch(key);
            case "observe" -> observe(key);
            default -> throw new IllegalArgumentException(verb);
        }
    }

    private void connect(String[] endpoints) throws Exception {
        client = Client.builder().endpoints(endpoints).build();
        lease = client.getLeaseClient().grant(ttlSeconds).get().getID();
        client.getLeaseClient().keepAlive(lease, new StreamObserver<>() {
            public void onNext(LeaseKeepAliveResponse response) {}

            public void onError(Throwable error) {
                say("error", name, "keep-alive " + describe(error));
            }

            public void onCompleted() {
                say("error", name, "keep-alive ended");
            }
        });
    }

    private void watch(ByteSequence prefix) {
        client.getWatchClient().watch(
            prefix,
            WatchOption.builder().isPrefix(true).withRevision(1).build(),
            response -> response.getEvents().forEach(event -> say("event", name, event.getKeyValue().getModRevision())),
            error -> say("error", name, "watch " + describe(error)),
            () -> say("error", name, "watch ended"));
    }

    private void observe(ByteSequence election) {
        client.getElectionClient().observe(election, new Election.Listener() {
            public void onNext(LeaderResponse response) {
                say("leader", name, response.getKv().getValue().toString(UTF_8));
            }

            public void onError(Throwable error) {
                say("error", name, "observe " + describe(error));
            }

            public void onCompleted() {
                say("error", name, "observe ended");
            }
        });
    }
}
