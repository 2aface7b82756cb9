import java.nio.charset.StandardCharsets;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.Stat;

/**
 * One of three programs that share a lock, an election, a queue and a group: this one uses Curator. The others are
 * crates/vivarium-client/examples/shared_recipes.rs, which starts this one and judges what all did, and kazoo_partner.py.
 *
 * <p>Usage: Shared HOST:PORT,... SECONDS
 */
final class Shared {
    private static final String NAME = "curator";

    public static void main(String[] arguments) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder()
                .connectString(arguments[0])
                .sessionTimeoutMs(10_000)
                .connectionTimeoutMs(10_000)
                .retryPolicy(new RetryNTimes(1_000, 50))
                .build();
        client.start();
        DistributedAtomicLong counter = new DistributedAtomicLong(client, "/shared/long", new RetryNTimes(1_000, 1));
        for (int added = 0; added < 20; added++) {
            counter.increment();
        }
        GroupMember member = new GroupMember(client, "/shared/group", NAME, bytes(NAME));
        member.start();
        InterProcessMutex lock = new InterProcessMutex(client, "/shared/lock");
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(Long.parseLong(arguments[1]));
        int turns = 0;
        while (System.nanoTime() < deadline) {
            lock.acquire();
            try {
                writeAlone(client, "/shared/locked", NAME + "-" + turns);
            } finally {
                lock.release();
            }
            lead(client, NAME + "-" + turns);
            // Curator has no recipe for this queue: the item is put as kazoo puts it.
            client.create().withMode(CreateMode.PERSISTENT_SEQUENTIAL)
                    .forPath("/shared/queue/entries/entry-100-", bytes(NAME + "-" + turns));
            turns++;
        }
        create(client, "/shared/told/" + NAME, turns + " " + turns);
        while (client.checkExists().forPath("/shared/over") == null) {
            Thread.sleep(50);
        }
        member.close();
        client.close();
    }

    /** Leads once, and writes meanwhile. */
    private static void lead(CuratorFramework client, String word) throws Exception {
        CountDownLatch led = new CountDownLatch(1);
        LeaderSelectorListenerAdapter listener = new LeaderSelectorListenerAdapter() {
            @Override
            public void takeLeadership(CuratorFramework leader) throws Exception {
                writeAlone(leader, "/shared/led", word);
                led.countDown();
            }
        };
        try (LeaderSelector selector = new LeaderSelector(client, "/shared/election", listener)) {
            // A leadership that ends with the connection begins again.
            selector.autoRequeue();
            selector.start();
            led.await();
        }
    }

    /** Writes what it has read before, and notes if anybody else has written in the meantime. */
    private static void writeAlone(CuratorFramework client, String path, String word) throws Exception {
        Stat read = new Stat();
        client.getData().storingStatIn(read).forPath(path);
        try {
            client.setData().withVersion(read.getVersion()).forPath(path, bytes(word));
        } catch (KeeperException.BadVersionException changed) {
            // A repeated write finds the version of the first.
            String other = new String(client.getData().forPath(path), StandardCharsets.UTF_8);
            if (!other.equals(word)) {
                client.create().withMode(CreateMode.PERSISTENT_SEQUENTIAL)
                        .forPath("/shared/broken/", bytes(path + ": " + word + ", " + other));
            }
        }
    }

    private static void create(CuratorFramework client, String path, String data) throws Exception {
        try {
            client.create().forPath(path, bytes(data));
        } catch (KeeperException.NodeExistsException repeated) {
            // The answer to the first creation was lost.
        }
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
