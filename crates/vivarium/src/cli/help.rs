//! The text after the options in `--help`.
//!
//! clap wraps it to the terminal's width, so each paragraph is a single line, and indented lines
//! fit in 80 columns.

pub(super) const EXAMPLES: &str = "\
Examples:
  vivarium dev                     run three local servers on ports 2181 to 2183
  vivarium serve zoo.cfg           run one server
  vivarium shell ls /              list the children of the root znode
  vivarium status -s zk1           show which server is the leader";

pub(super) const SERVE_EXAMPLES: &str = "\
Examples:
  vivarium serve zoo.cfg
  vivarium serve zoo.cfg -Dzookeeper.snapCount=100000 -Djute.maxbuffer=4194304
  vivarium serve 2181 /var/lib/zookeeper 2000 60
  vivarium serve zoo.cfg --record /var/lib/vivarium-recordings

See docs/configuration.md for all settings. -D flags are also read from SERVER_JVMFLAGS and JVMFLAGS. SIGTERM or \
Ctrl-C stops the server without losing acknowledged writes.

Exit codes:
  0   stopped by a signal
  1   unexpected error
  2   invalid arguments or configuration
  3   data directory cannot be used
  10  data cannot be read or written
  14  election port cannot be bound";

pub(super) const TESTBED_HELP: &str = "\
The servers use free ports on 127.0.0.1 and a temporary directory, and allow session timeouts down to 400 ms. The \
first line of output is the connect string. The ensemble stops when standard input is closed.

Commands, one per line:
  kill N, restart N   crash server N; restart it with its data
  pause N, resume N   freeze server N; let it continue
  cut-off N, heal     partition server N from the others; end all partitions
  serving             wait until all reachable servers are serving clients
  leader              print the leader's ID, or `none`

Each command is answered with one line: `ok`, a server ID, `none` or `error: MESSAGE`.";

pub(super) const MEMBERS_HELP: &str = "\
Examples:
  vivarium members list
  vivarium members add '4=zk4:2888:3888;2181' --auth digest:super
  vivarium members replace 2 '5=zk5:2888:3888;2181' --auth digest:super
  vivarium members remove 3 --auth digest:super
  vivarium members list -s zk1:2281 --ca authority.pem --cert client.pem

Changes require reconfigEnabled=true on every server. If a command is interrupted, run it again. \
Only a new voter is waited for: before you stop a replaced observer, check its successor with `list`.";

pub(super) const TOP_HELP: &str = "\
Examples:
  vivarium top -s zk1 --auth digest:super
  vivarium top -s zk1 --auth-file super.auth --once --json
  vivarium top -s zk1 --auth-file super.auth --evict 0x100a3f0001

Any one server shows the whole ensemble. Only the super user may run this command. Press Ctrl-C to quit.";

pub(super) const MIGRATE_HELP: &str = "\
Examples:
  vivarium migrate status -s new1,new2,new3 --old zk1,zk2,zk3
  vivarium migrate finish -s new1,new2,new3 --old zk1,zk2,zk3

Start the new servers with migrate.from in zoo.cfg first; see docs/moving-from-apache.md. `finish` refuses to run \
while clients are connected to the old servers. If it is interrupted, run it again.

--old must name every member of the old ensemble, including observers. If one is down, make sure that it cannot start \
again, leave it out of --old, and pass its server ID with --down.";

pub(super) const INIT_HELP: &str = "\
Example:
  vivarium init zoo.cfg

By default, a new ensemble waits for all of its servers. To let it start with only a majority, run this command on \
each available server before that server's first start. It creates the file `initialize` in dataDir.

Never run it on a replacement for a lost disk: if initialised servers form a majority, they can bootstrap an empty \
ensemble even though another server still has the data.";

pub(super) const REFOUND_HELP: &str = "\
Example:
  vivarium refound zoo.cfg

Use this command when a majority of the voters have lost their disks, or to go on without voters that you have removed from zoo.cfg. Writes that only their disks held are gone. It also accepts another member's directories, such as one server's copy that was restored on all of them.

  1. Stop all servers.
  2. Run refound on each server that still has its data.
  3. Where the data is lost, move everything except myid out of the data
     directories, even if that server has already run on a replacement disk.
  4. Start all servers.

See docs/backup.md for details.

If you run this command by mistake while the other servers still have a quorum, this server rejoins them.";

pub(super) const IMPORT_HELP: &str = "\
Examples:
  vivarium import /etc/zookeeper/conf/zoo.cfg
  vivarium import /var/lib/zookeeper --to /var/lib/vivarium

Stop all Apache servers first, then import the data of the voter with the highest zxid. With a config file, the new \
data goes into vivarium-1, beside Apache's version-2, which is not changed. On the other servers, rename version-2, \
so that they start empty.

Znodes, versions, timestamps, ACLs, quotas, zxids and sessions are preserved, so clients resume their sessions. If a \
file is corrupt, nothing is written.";

pub(super) const EXPORT_HELP: &str = "\
Example:
  vivarium export /var/lib/vivarium --to /var/lib/zookeeper

Stop all servers first, then export the data of the one with the highest zxid. Only that one is sure to have every \
write, and each export prints its zxid. Copy NEWDIR to every Apache server and write that server's ID to myid.";

pub(super) const CERTS_HELP: &str = "\
Example:
  vivarium certs ./certs zk1.example.org,10.0.0.1 zk2.example.org

Prints the settings to add to zoo.cfg. Run it again to add servers or clients, or to renew certificates; servers \
reload changed files. Anyone with authority.key can issue certificates, so do not copy it to the servers.";

pub(super) const BACKUP_HELP: &str = "\
Examples:
  vivarium backup -s zk1:8080 backup.viv    # asks for the password
  vivarium backup -s zk1:8080 --password-file super.txt backup.viv
  vivarium backup -s zk1:8080 --password-file super.txt - | gzip > backup.viv.gz
  vivarium backup --from /var/lib/vivarium --until-zxid 0x100000007 undo.viv

The server needs admin.enableServer=true and a super user; see docs/backup.md. The backup is a consistent snapshot of \
everything the server had applied when the command started. It does not block clients, and is verified as it is \
written.

With --from, no server is needed and the directory is not changed. Any moment since its oldest snapshot can be backed \
up; the default is the latest. `vivarium inspect DATADIR --path SUBTREE` finds the zxid before a mistake.";

pub(super) const INSPECT_HELP: &str = "\
Examples:
  vivarium inspect backup.viv --path /app
  vivarium inspect /var/lib/vivarium --path /app --data

For a data directory, it prints the whole transaction log. Times are in UTC. To undo a transaction, pass its previous \
zxid to `vivarium backup --until-zxid`.";

pub(super) const RESTORE_HELP: &str = "\
Examples:
  vivarium restore -s zk1:8080 --password-file super.txt backup.viv
  vivarium restore -s zk1:8080 --password-file super.txt backup.viv --path /app
  vivarium restore --password-file super.txt backup.viv --dry-run
  vivarium restore --password-file super.txt backup.viv --path /app --to /copy

The backup is verified before anything changes. Znodes are reset to their state in the backup, and znodes that are not \
in it are deleted. Ephemeral znodes in the backup are skipped; those that exist in the ensemble now are kept.

Up to 8 MiB of changes are applied atomically. A larger restore takes several transactions, so clients can see a \
partial state. It continues on the server if you stop this command. If it fails partway, `vivarium status` says so \
until you run it again.";

pub(super) const DEV_EXAMPLES: &str = "\
Examples:
  vivarium dev
  vivarium dev --servers 1 --client-port 12181 --data-dir /tmp/zk
  vivarium dev --tls

Prints the connect string once the ensemble is ready. All four-letter words are enabled. Ctrl-C stops the servers and \
keeps the data.";

pub(super) const SHELL_EXAMPLES: &str = "\
Examples:
  vivarium shell
  vivarium shell -s zk1:2181,zk2:2181/app
  vivarium shell create -e -s /lock- \"some data\"
  vivarium shell --json get -s /config
  vivarium shell --jaas client.jaas whoami

Without --user or --jaas, SASL uses java.security.auth.login.config from CLIENT_JVMFLAGS.

Put options before the command. zkCli's spellings (-server, -timeout, -waitforconnection) also work.

A single command exits with 0 on success, 1 on failure and 127 if it is unknown.";

pub(super) const STATUS_EXAMPLES: &str = "\
Examples:
  vivarium status
  vivarium status -s zk1:2181,zk2:2181,zk3:2181 --json
  vivarium status -s zk1:2281 --ca authority.pem --cert client.pem

Exits with 1 if any server is unreachable or is not serving clients.";
