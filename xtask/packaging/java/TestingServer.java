package vivarium;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * A ZooKeeper server for tests, in place of Curator's {@code TestingServer}.
 *
 * <p>The server runs in a process of its own, on 127.0.0.1. It ends with {@link #close}, or with this process.
 *
 * <p>The program {@code vivarium} must be in the path, or the system property or environment variable {@code VIVARIUM} names it.
 */
public final class TestingServer implements Closeable {
    /** Runs its arguments, and ends them if the input ends without a line: this process has died. */
    private static final String GUARD = "exec 3<&0; { read -r _ <&3 || kill $$; } >/dev/null 2>&1 & exec \"$@\"";
    /** As with Curator, sessions last from 6 to 60 seconds. */
    private static final String TICK_MS = "3000";
    private static final String GREETING = "connect string: ";

    private final File directory;
    private final Thread atExit = new Thread(this::discard);
    private int port;
    private Process process;
    private boolean isClosed;

    /** Starts a server on a free port. */
    public TestingServer() throws IOException {
        this(-1, null, true);
    }

    /** A server on a free port, which waits for {@link #start} unless {@code start} is set. */
    public TestingServer(boolean start) throws IOException {
        this(-1, null, start);
    }

    /** Starts a server on this port; 0 and -1 stand for a free port. */
    public TestingServer(int port) throws IOException {
        this(port, null, true);
    }

    /** A server on this port, which waits for {@link #start} unless {@code start} is set. */
    public TestingServer(int port, boolean start) throws IOException {
        this(port, null, start);
    }

    /** Starts a server on this port, with its data in a directory that {@link #close} removes. */
    public TestingServer(int port, File tempDirectory) throws IOException {
        this(port, tempDirectory, true);
    }

    /**
     * A server on this port, which waits for {@link #start} unless {@code start} is set.
     *
     * @param port 0 and -1 stand for a free port
     * @param tempDirectory null for a new one; as with Curator, {@link #close} removes it with all its contents
     */
    public TestingServer(int port, File tempDirectory, boolean start) throws IOException {
        this.port = port <= 0 && !start ? freePort() : Math.max(0, port);
        directory = tempDirectory != null ? tempDirectory : Files.createTempDirectory("vivarium").toFile();
        if (start) {
            try {
                start();
            } catch (IOException error) {
                if (tempDirectory == null) {
                    discard();
                }
                throw error;
            }
        }
        if (tempDirectory == null) {
            Runtime.getRuntime().addShutdownHook(atExit);
        }
    }

    /** The address of the server, as clients take it. */
    public String getConnectString() {
        return "127.0.0.1:" + getPort();
    }

    /** The port for clients. */
    public synchronized int getPort() {
        return port;
    }

    /** The directory of the data. */
    public File getTempDirectory() {
        return directory;
    }

    /** Starts the server unless it runs, and waits until it serves. */
    public synchronized void start() throws IOException {
        if (isClosed) {
            throw new IllegalStateException("the server is closed");
        }
        if (process != null) {
            return;
        }
        process = new ProcessBuilder(
                        "sh", "-c", GUARD, "sh", program(), "--quiet", "dev", "--servers", "1", "--tick-ms", TICK_MS,
                        "--client-port", Integer.toString(port), "--data-dir", directory.getAbsolutePath())
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        String line = new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8)).readLine();
        if (line == null || !line.startsWith(GREETING)) {
            stop();
            throw new IOException("the server does not start on port " + port + ": the standard error has the reason");
        }
        port = Integer.parseInt(line.substring(line.lastIndexOf(':') + 1));
    }

    /** Ends the server like a killed process. Its data stays for {@link #restart}. */
    public synchronized void stop() throws IOException {
        if (process == null) {
            return;
        }
        try (OutputStream guard = process.getOutputStream()) {
            guard.write('\n');
        } catch (IOException ended) {
            // The guard has ended with the server.
        }
        process.destroyForcibly().onExit().join();
        process = null;
    }

    /** Starts the server again on its port and data, and waits until it serves. Stops a running server first. */
    public synchronized void restart() throws IOException {
        stop();
        start();
    }

    /** Ends the server and removes the directory of its data. */
    @Override
    public synchronized void close() throws IOException {
        isClosed = true;
        stop();
        if (directory.exists()) {
            try (Stream<Path> paths = Files.walk(directory.toPath())) {
                for (Path path : paths.sorted(Comparator.reverseOrder()).toArray(Path[]::new)) {
                    Files.delete(path);
                }
            }
        }
        try {
            Runtime.getRuntime().removeShutdownHook(atExit);
        } catch (IllegalStateException exiting) {
            // The hooks run already.
        }
    }

    static String program() {
        return System.getProperty("VIVARIUM", Objects.requireNonNullElse(System.getenv("VIVARIUM"), "vivarium"));
    }

    private void discard() {
        try {
            close();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            return socket.getLocalPort();
        }
    }
}
