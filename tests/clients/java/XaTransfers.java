import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.postgresql.xa.PGXADataSource;

/**
 * A small transaction manager that moves money from PhantomDB to PostgreSQL, until its input ends.
 * The arguments are PostgreSQL's port and the nodes' ports. It prints each transfer that it decides to commit.
 */
public class XaTransfers {
    /** The errors that a node's death or a conflict explains. */
    static final Set<String> EXPECTED =
        Set.of("08001", "08003", "08006", "40001", "40003", "40P01", "55P03", "57P01", "57P03");
    /** Whether each transfer commits. Recovery leaves a transfer alone until it appears here. */
    static final Map<Integer, Boolean> decisions = new ConcurrentHashMap<>();
    static final AtomicInteger numbers = new AtomicInteger();
    static final Random random = new Random(1);
    static volatile boolean isStopping;
    static String[] ports;

    record Id(int number) implements Xid {
        public int getFormatId() { return 1; }
        public byte[] getGlobalTransactionId() { return ("" + number).getBytes(StandardCharsets.UTF_8); }
        public byte[] getBranchQualifier() { return new byte[] {1}; }
    }

    record Server(XAConnection connection) implements AutoCloseable {
        static Server at(String port) throws SQLException {
            PGXADataSource source = new PGXADataSource();
            source.setUrl("jdbc:postgresql://127.0.0.1:" + port + "/postgres?user=postgres&socketTimeout=60");
            source.setOptions("-c lock_timeout=2s");
            return new Server(source.getXAConnection());
        }

        void prepare(Id id, int change) throws SQLException, XAException {
            XAResource resource = connection.getXAResource();
            Statement statement = connection.getConnection().createStatement();
            resource.start(id, XAResource.TMNOFLAGS);
            if (id.number % 4 == 0) {
                statement.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
            }
            for (int first : new int[] {0, 30}) {
                int account = first + random.nextInt(30);
                statement.execute("UPDATE accounts SET balance = balance + " + change + " WHERE id = " + account);
            }
            statement.execute("INSERT INTO transfers VALUES (" + id.number + ")");
            resource.end(id, XAResource.TMSUCCESS);
            resource.prepare(id);
        }

        void finish(Xid id, boolean commits) throws SQLException, XAException {
            if (commits) {
                connection.getXAResource().commit(id, false);
            } else {
                connection.getXAResource().rollback(id);
            }
        }

        public void close() throws SQLException { connection.close(); }
    }

    static String anyNode() { return ports[1 + random.nextInt(ports.length - 1)]; }

    static void transfer() {
        Id id = new Id(numbers.incrementAndGet());
        boolean commits = false;
        try (Server from = Server.at(anyNode()); Server to = Server.at(ports[0])) {
            from.prepare(id, -id.number);
            to.prepare(id, id.number);
            commits = id.number % 5 != 0;
            if (commits) {
                System.out.println(id.number);
            }
            // Some are left to recovery, which may choose another node.
            if (id.number % 7 != 0) {
                to.finish(id, commits);
                from.finish(id, commits);
            }
        } catch (SQLException | XAException error) {
            tolerate(error, false);
        }
        decisions.put(id.number, commits);
    }

    /** Finishes a server's decided transfers, and returns whether it had no prepared ones. */
    static boolean recover(String port) {
        try (Server server = Server.at(port)) {
            Xid[] found = server.connection.getXAResource().recover(XAResource.TMSTARTRSCAN);
            for (Xid id : found) {
                String number = new String(id.getGlobalTransactionId(), StandardCharsets.UTF_8);
                Boolean commits = decisions.get(Integer.valueOf(number));
                if (commits != null) {
                    server.finish(id, commits);
                }
            }
            return found.length == 0;
        } catch (SQLException | XAException error) {
            tolerate(error, true);
            return false;
        }
    }

    /** Exits on an unexpected error. A transfer that recovery has listed may have ended since. */
    static void tolerate(Exception error, boolean mayHaveEnded) {
        Throwable cause = error instanceof XAException ? error.getCause() : error;
        String state = cause instanceof SQLException sql ? "" + sql.getSQLState() : "";
        if (!EXPECTED.contains(state) && !(mayHaveEnded && state.equals("42704"))) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static Thread repeat(Runnable work, long pauseMs) {
        Thread thread = new Thread(() -> {
            while (!isStopping) {
                work.run();
                java.util.concurrent.locks.LockSupport.parkNanos(pauseMs * 1_000_000);
            }
        });
        thread.start();
        return thread;
    }

    public static void main(String[] arguments) throws Exception {
        ports = arguments;
        List<Thread> threads = new ArrayList<>();
        for (int count = 0; count < 4; count++) {
            threads.add(repeat(XaTransfers::transfer, 10));
        }
        threads.add(repeat(() -> recover(anyNode()), 300));
        threads.add(repeat(() -> recover(ports[0]), 300));

        System.in.readAllBytes();
        isStopping = true;
        for (Thread thread : threads) {
            thread.join();
        }
        while (!recover(ports[0]) || !recover(anyNode())) {
            Thread.sleep(100);
        }
    }
}
