import java.util.ArrayList;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.ZooDefs.Perms;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;

/**
 * Logs in with Kerberos over Netty, which sends a waiting request right behind the last token.
 * Every second connection uses TLS. Arguments: {@code SERVER PRINCIPAL CERTIFICATE_DIRECTORY}.
 */
public class NettyLogins {
    private static final String PATH = "/protected";
    private static final int CONNECTIONS = 300;
    private static final int THREADS = 10;
    private static final int TIMEOUT_MS = 30_000;

    public static void main(String[] arguments) throws Exception {
        String server = arguments[0];
        var acl = Arrays.asList(new ACL(Perms.ALL, new Id("sasl", arguments[1])));
        try (var owner = new ZooKeeper(server, TIMEOUT_MS, event -> {})) {
            owner.create(PATH, new byte[0], acl, CreateMode.PERSISTENT);
        }
        var pool = Executors.newFixedThreadPool(THREADS);
        var reads = new ArrayList<Future<Code>>();
        for (int i = 0; i < CONNECTIONS; i++) {
            var config = netty(arguments[2], i % 2 == 1);
            reads.add(pool.submit(() -> readAtOnce(server, config)));
        }
        pool.shutdown();
        int succeeded = 0;
        for (var read : reads) {
            if (read.get() == Code.OK) {
                succeeded++;
            } else {
                System.out.println(read.get());
            }
        }
        System.out.println(succeeded + " of " + CONNECTIONS + " reads succeeded");
    }

    private static ZKClientConfig netty(String certificates, boolean usesTls) {
        var config = new ZKClientConfig();
        config.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
        config.setProperty("zookeeper.client.secure", String.valueOf(usesTls));
        config.setProperty("zookeeper.ssl.keyStore.location", certificates + "/client.pem");
        config.setProperty("zookeeper.ssl.trustStore.location", certificates + "/authority.pem");
        return config;
    }

    /** Reads asynchronously, because a blocking call hangs if its reply is taken for a token. */
    private static Code readAtOnce(String server, ZKClientConfig config) throws Exception {
        try (var client = new ZooKeeper(server, TIMEOUT_MS, event -> {}, config)) {
            var result = new CompletableFuture<Code>();
            client.getData(PATH, false, (code, path, context, data, stat) -> result.complete(Code.get(code)), null);
            return result.completeOnTimeout(Code.OPERATIONTIMEOUT, TIMEOUT_MS, TimeUnit.MILLISECONDS).get();
        }
    }
}
