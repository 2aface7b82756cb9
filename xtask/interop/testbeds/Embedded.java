import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryNTimes;
import vivarium.TestingCluster;
import vivarium.TestingCluster.InstanceSpec;
import vivarium.TestingServer;

/** Checks of the classes that stand in for Curator's TestingServer and TestingCluster. */
final class Embedded {
    public static void main(String[] arguments) throws Exception {
        int port = restart();
        portAndDirectory(port);
        lateStart();
        cluster();
    }

    /** Returns the port that the system chose. */
    private static int restart() throws Exception {
        try (TestingServer server = new TestingServer();
                CuratorFramework client = connect(server.getConnectString())) {
            client.create().forPath("/greeting", new byte[] {1, 2, 3});
            server.stop();
            server.restart();
            check(client.getData().forPath("/greeting").length == 3, "TestingServer has its data after a restart");
            boolean isRefused = false;
            try {
                new TestingServer(server.getPort()).close();
            } catch (IOException error) {
                isRefused = true;
            }
            check(isRefused, "TestingServer fails on a port that is in use");
            return server.getPort();
        }
    }

    private static void portAndDirectory(int port) throws Exception {
        File directory = Files.createTempDirectory("embedded").toFile();
        try (TestingServer server = new TestingServer(port, directory);
                CuratorFramework client = connect("127.0.0.1:" + port)) {
            check(server.getPort() == port && client.checkExists().forPath("/") != null, "TestingServer serves on the given port");
            check(directory.list().length > 0, "TestingServer has its data in the given directory");
        }
        check(!directory.exists(), "TestingServer removes its directory");
    }

    private static void lateStart() throws Exception {
        try (TestingServer server = new TestingServer(false);
                CuratorFramework client = connect(server.getConnectString())) {
            boolean isEmpty = server.getTempDirectory().list().length == 0;
            server.start();
            check(isEmpty && client.checkExists().forPath("/") != null, "TestingServer waits for its start");
        }
    }

    private static void cluster() throws Exception {
        try (TestingCluster cluster = new TestingCluster(3)) {
            cluster.start();
            InstanceSpec leader = cluster.leader();
            cluster.killServer(leader);
            cluster.restartServer(leader);
            check(cluster.leader() != null, "TestingCluster outlives its leader");
            List<InstanceSpec> instances = List.copyOf(cluster.getInstances());
            cluster.stop();
            cluster.restartServer(instances.get(0));
            boolean isAlone = cluster.leader() == null;
            cluster.restartServer(instances.get(1));
            check(isAlone && cluster.leader() != null, "TestingCluster comes back one by one after all servers were killed");
        }
    }

    private static CuratorFramework connect(String servers) {
        CuratorFramework client = CuratorFrameworkFactory.newClient(servers, new RetryNTimes(200, 100));
        client.start();
        return client;
    }

    private static void check(boolean isSo, String what) {
        System.out.println((isSo ? "ok " : "FAILED ") + what);
    }
}
