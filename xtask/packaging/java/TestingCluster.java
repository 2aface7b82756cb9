package vivarium;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * An ensemble for tests, in place of Curator's {@code TestingCluster}.
 *
 * <p>The servers run in a process of their own, on free ports of 127.0.0.1, with their data in a temporary directory. They end
 * with {@link #close}, or with this process. The program is found as by {@link TestingServer}.
 */
public final class TestingCluster implements Closeable {
    /** One server of the ensemble. */
    public static final class InstanceSpec {
        private final int serverId;
        private final String connectString;

        private InstanceSpec(int serverId, String connectString) {
            this.serverId = serverId;
            this.connectString = connectString;
        }

        /** The number of the server, from 1. */
        public int getServerId() {
            return serverId;
        }

        /** The address of the server, as clients take it. */
        public String getConnectString() {
            return connectString;
        }

        /** The port for clients. */
        public int getPort() {
            return Integer.parseInt(connectString.substring(connectString.lastIndexOf(':') + 1));
        }

        @Override
        public String toString() {
            return "server " + serverId + " at " + connectString;
        }
    }

    private final Process process;
    private final Writer commands;
    private final BufferedReader answers;
    private final String connectString;
    private final List<InstanceSpec> instances = new ArrayList<>();
    private final Set<InstanceSpec> running = new HashSet<>();

    /** So many servers, which wait for {@link #start}. */
    public TestingCluster(int instanceQty) {
        try {
            process = new ProcessBuilder(TestingServer.program(), "--quiet", "testbed", "--servers", Integer.toString(instanceQty))
                    .redirectError(ProcessBuilder.Redirect.INHERIT)
                    .start();
            commands = new OutputStreamWriter(process.getOutputStream(), StandardCharsets.UTF_8);
            answers = new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
            connectString = answer().substring("connect string: ".length());
            for (String address : connectString.split(",")) {
                instances.add(new InstanceSpec(instances.size() + 1, address));
            }
            stop();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** The addresses of all servers, as clients take them. */
    public String getConnectString() {
        return connectString;
    }

    /** All servers, in the order of their numbers. */
    public Collection<InstanceSpec> getInstances() {
        return List.copyOf(instances);
    }

    /** Starts the servers that do not run, and waits until all serve. */
    public synchronized void start() throws IOException {
        for (InstanceSpec instance : instances) {
            if (!running.contains(instance)) {
                launch(instance);
            }
        }
        ask("serving");
    }

    /** Ends all servers like killed processes. Their data stays. */
    public synchronized void stop() throws IOException {
        for (InstanceSpec instance : instances) {
            killServer(instance);
        }
    }

    /** Ends a server like a killed process. Returns false for a server of another ensemble. */
    public synchronized boolean killServer(InstanceSpec instance) throws IOException {
        if (!instances.contains(instance)) {
            return false;
        }
        ask("kill " + instance.serverId);
        running.remove(instance);
        return true;
    }

    /**
     * Starts a server again on its data, and waits until it serves if a majority of the servers runs. Returns false for a server
     * of another ensemble.
     */
    public synchronized boolean restartServer(InstanceSpec instance) throws IOException {
        if (!instances.contains(instance)) {
            return false;
        }
        launch(instance);
        if (2 * running.size() > instances.size()) {
            ask("serving");
        }
        return true;
    }

    /** The server that leads, null if none does. */
    public synchronized InstanceSpec leader() throws IOException {
        String leader = ask("leader");
        return leader.equals("none") ? null : instances.get(Integer.parseInt(leader) - 1);
    }

    /** Ends the servers and removes their data. */
    @Override
    public synchronized void close() throws IOException {
        commands.close();
        process.onExit().join();
    }

    private void launch(InstanceSpec instance) throws IOException {
        ask("restart " + instance.serverId);
        running.add(instance);
    }

    private String ask(String command) throws IOException {
        commands.write(command + "\n");
        commands.flush();
        return answer();
    }

    private String answer() throws IOException {
        String answer = answers.readLine();
        if (answer == null) {
            throw new IOException("the servers have ended");
        }
        if (answer.startsWith("error: ")) {
            throw new IOException(answer);
        }
        return answer;
    }
}
