import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;

/**
 * Lock holders and their rivals, with Curator. xtask/workbench/src/interop/suites/locks/holders.rs describes the input and output.
 */
final class Holders {
    private static final int RIVAL_TIMEOUT_SECONDS = 40;

    public static void main(String[] arguments) {
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] words = input.nextLine().split(" ");
            new Thread(() -> contend(words[0], Integer.parseInt(words[1]), words[2], words[3])).start();
        }
        System.exit(0);
    }

    private static void contend(String path, int timeout, String holderServer, String rivalServers) {
        try (CuratorFramework rival = connect(rivalServers, RIVAL_TIMEOUT_SECONDS);
                CuratorFramework holder = connect(holderServer, timeout)) {
            CountDownLatch expired = new CountDownLatch(1);
            new InterProcessMutex(holder, path).acquire();
            holder.getConnectionStateListenable().addListener((client, state) -> {
                if (expired.getCount() == 0) {
                    return;
                }
                if (state == ConnectionState.LOST) {
                    report(path, "expired");
                    expired.countDown();
                } else {
                    report(path, state.isConnected() ? "holding" : "suspended");
                }
            });
            report(path, "holding");
            new InterProcessMutex(rival, path).acquire();
            report(path, "taken");
            expired.await();
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static CuratorFramework connect(String servers, int timeout) throws InterruptedException {
        CuratorFramework client = CuratorFrameworkFactory.builder()
                .connectString(servers)
                .ensembleTracker(false)
                .sessionTimeoutMs(timeout * 1000)
                .retryPolicy(new RetryForever(100))
                .build();
        client.start();
        client.blockUntilConnected();
        return client;
    }

    private static void report(String path, String event) {
        System.out.println(path + " " + event + " " + System.nanoTime() / 1_000_000);
    }
}
