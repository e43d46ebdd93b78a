import java.io.StringReader;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.sql.*;
import java.time.*;
import java.util.*;
import org.postgresql.PGConnection;
import org.postgresql.util.PGInterval;
import org.postgresql.util.PSQLException;

/**
 * What applications and their tools do with pgjdbc, on the tables of application.sql. What it gets
 * is printed; a step that fails says so, and the next one runs.
 *
 * <p>Argument: a port.
 */
public class Application {
  interface Step {
    void run(Connection db) throws Exception;
  }

  interface Question {
    Object ask(DatabaseMetaData about) throws SQLException;
  }

  static String url;
  static String step;

  public static void main(String[] arguments) {
    url = "jdbc:postgresql://localhost:" + arguments[0] + "/application?user=postgres";
    // First, for sizes of indexes are among the answers.
    metadata();
    step("read committed", db -> conflict(db, Connection.TRANSACTION_READ_COMMITTED));
    step("repeatable read", db -> conflict(db, Connection.TRANSACTION_REPEATABLE_READ));
    step("serializable", db -> conflict(db, Connection.TRANSACTION_SERIALIZABLE));
    step("savepoints", Application::savepoints);
    step("batches", Application::batches);
    step("fetch size", Application::fetchSize);
    step("types", Application::types);
    step("copy", Application::copy);
    step("errors", Application::errors);
    step("columns", Application::columns);
    step("updatable", Application::updatable);
    step("pooled", Application::pooled);
  }

  static void conflict(Connection db, int level) throws SQLException {
    db.setTransactionIsolation(level);
    db.setAutoCommit(false);
    say(db.getTransactionIsolation());
    String read = "SELECT balance FROM accounts WHERE id = 1";
    String write = "UPDATE accounts SET balance = balance + 1 WHERE id = 1";
    tell(db, read);
    try (Connection other = DriverManager.getConnection(url)) {
      tell(other, write);
    }
    tell(db, read);
    tell(db, write);
    db.rollback();
    tell(db, write);
    db.commit();
    tell(db, read);
  }

  static void savepoints(Connection db) throws SQLException {
    db.setAutoCommit(false);
    tell(db, "INSERT INTO accounts VALUES (10, 'kept')");
    Savepoint before = db.setSavepoint();
    tell(db, "INSERT INTO accounts VALUES (11, 'undone')");
    tell(db, "INSERT INTO accounts VALUES (12, 'ann')");
    tell(db, "SELECT 1");
    db.rollback(before);
    db.releaseSavepoint(before);
    db.commit();
    tell(db, "SELECT name FROM accounts ORDER BY id");
  }

  static void batches(Connection db) throws SQLException {
    String sql = "INSERT INTO entries (account, note) VALUES (?, ?)";
    PreparedStatement insert = db.prepareStatement(sql, Statement.RETURN_GENERATED_KEYS);
    batch(insert, 1, 2, 1, 2, 1, 2, 1);
    rows(insert.getGeneratedKeys());
    try (Connection other = DriverManager.getConnection(url + "&reWriteBatchedInserts=true")) {
      batch(other.prepareStatement(sql), 1, 2, 1);
    }
    try {
      batch(insert, 1, 99, 2);
    } catch (BatchUpdateException error) {
      say(error.getSQLState(), error.getUpdateCounts());
    }
    tell(db, "SELECT count(*) FROM entries");
  }

  static void batch(PreparedStatement insert, int... accounts) throws SQLException {
    for (int account : accounts) {
      insert.setInt(1, account);
      insert.setString(2, "of " + account);
      insert.addBatch();
    }
    say(insert.executeBatch());
  }

  static void fetchSize(Connection db) throws SQLException {
    db.setAutoCommit(false);
    PreparedStatement select = db.prepareStatement("SELECT note FROM entries ORDER BY id");
    select.setFetchSize(3);
    ResultSet open = select.executeQuery();
    tell(db, "DELETE FROM entries");
    rows(open);
    db.rollback();
    select.setMaxRows(2);
    rows(select.executeQuery());
  }

  static void types(Connection db) throws SQLException {
    Object[] values = {
      new UUID(1, 2), "{\"b\": [1, null], \"a\": \"x\"}", new int[] {1, -2},
      db.createArrayOf("text", new String[] {"a,b", null}),
      OffsetDateTime.parse("2020-02-29T01:02:03.456789+05:30"),
      Timestamp.valueOf("2020-02-29 01:02:03.4567"), LocalDate.of(2020, 2, 29),
      new byte[] {0, -1}, new BigDecimal("-12345678901234567890.10"), true, 0.1,
      new PGInterval(1, 2, 3, 4, 5, 6), "ok"
    };
    String places = "?, ?::jsonb, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?::mood";
    var insert = db.prepareStatement("INSERT INTO things VALUES (" + places + ") RETURNING *");
    // Results are binary from the sixth time on.
    for (int turn = 0; turn < 7; turn++) {
      values[0] = new UUID(1, turn);
      for (int at = 0; at < values.length; at++) insert.setObject(at + 1, values[at]);
      rows(insert.executeQuery());
    }
    ParameterMetaData about = insert.getParameterMetaData();
    for (int at = 1; at <= values.length; at++) say(about.getParameterTypeName(at));
    var select = db.prepareStatement("SELECT ARRAY[mood] FROM things WHERE mood = ANY (?) LIMIT 1");
    select.setArray(1, db.createArrayOf("mood", new String[] {"ok", "sad"}));
    rows(select.executeQuery());
  }

  static void copy(Connection db) throws Exception {
    var copies = db.unwrap(PGConnection.class).getCopyAPI();
    var in = new StringReader("20,\"a,b\",1.5\n21,c,0\n");
    say(copies.copyIn("COPY accounts FROM STDIN (FORMAT csv)", in));
    var out = new StringWriter();
    say(copies.copyOut("COPY (SELECT * FROM accounts ORDER BY id) TO STDOUT", out), out);
    copies.copyIn("COPY accounts FROM STDIN").cancelCopy();
    tell(db, "SELECT count(*) FROM accounts");
  }

  static void errors(Connection db) throws SQLException {
    tell(db, "INSERT INTO accounts VALUES (30, NULL)");
    tell(db, "INSERT INTO accounts VALUES (30, 'poor', -1)");
    tell(db, "INSERT INTO entries (account) VALUES (99)");
    tell(db, "INSERT INTO entries VALUES (1, 1)");
    tell(db, "SELECT nowhere FROM accounts");
    Statement drop = db.createStatement();
    drop.execute("DROP TABLE IF EXISTS absent");
    say(drop.getWarnings());
  }

  static void columns(Connection db) throws SQLException {
    String sql = "SELECT *, a.name AS called, 1 + 1 FROM accounts a, entries, things, rich";
    ResultSetMetaData it = db.prepareStatement(sql).getMetaData();
    for (int at = 1; at <= it.getColumnCount(); at++) {
      say(it.getColumnLabel(at), it.getTableName(at), it.getColumnTypeName(at),
          it.getColumnClassName(at), it.getPrecision(at), it.getScale(at), it.isNullable(at),
          it.isAutoIncrement(at));
    }
  }

  static void updatable(Connection db) throws SQLException {
    var select = db.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE);
    ResultSet row = select.executeQuery("SELECT id, name FROM accounts WHERE id = 2");
    row.next();
    row.updateString("name", "rob");
    row.updateRow();
    tell(db, "SELECT name FROM accounts WHERE id = 2");
  }

  /** What pools ask of a connection, and set on it. */
  static void pooled(Connection db) throws SQLException {
    db.setSchema("archive");
    db.setClientInfo("ApplicationName", "shop");
    say(db.isValid(0), db.getSchema(), db.getCatalog(), db.getClientInfo("ApplicationName"));
    db.setReadOnly(true);
    db.setAutoCommit(false);
    tell(db, "DELETE FROM years");
  }

  static void metadata() {
    // PhantomDB has no template1.
    step("getCatalogs", db -> {
      ResultSet found = db.getMetaData().getCatalogs();
      while (found.next()) if (!found.getString(1).equals("template1")) say(row(found));
    });
    ask("getSchemas", it -> it.getSchemas());
    ask("getTables", it -> it.getTables(null, "public", "%", null));
    ask("getTables of kinds", it -> it.getTables(null, null, "%", new String[] {"TABLE", "VIEW"}));
    ask("getColumns", it -> it.getColumns(null, "public", "%", "%"));
    ask("getPrimaryKeys", it -> it.getPrimaryKeys(null, "archive", "years"));
    ask("getImportedKeys", it -> it.getImportedKeys(null, "public", "entries"));
    ask("getExportedKeys", it -> it.getExportedKeys(null, "public", "accounts"));
    ask("getIndexInfo", it -> it.getIndexInfo(null, "public", "entries", false, true));
    ask("getBestRowIdentifier", it -> it.getBestRowIdentifier(null, "archive", "years", 0, true));
    ask("getTablePrivileges", it -> it.getTablePrivileges(null, "public", "%"));
    ask("getColumnPrivileges", it -> it.getColumnPrivileges(null, "public", "accounts", "id"));
    ask("getFunctions", it -> it.getFunctions(null, "public", "%"));
    ask("getFunctionColumns", it -> it.getFunctionColumns(null, "public", "%", "%"));
    ask("getProcedures", it -> it.getProcedures(null, "public", "%"));
    ask("getUDTs", it -> it.getUDTs(null, "public", "%", new int[] {Types.DISTINCT}));
    ask("getSQLKeywords", it -> it.getSQLKeywords().contains("vacuum"));
    ask("getMaxTableNameLength", it -> it.getMaxTableNameLength());
    ask("getMaxColumnsInIndex", it -> it.getMaxColumnsInIndex());
    ask("getDefaultTransactionIsolation", it -> it.getDefaultTransactionIsolation());
    step("getTypeInfo", db -> {
      var found = new HashMap<String, Object[]>();
      ResultSet all = db.getMetaData().getTypeInfo();
      while (all.next()) found.put(all.getString("TYPE_NAME"), row(all));
      String usual = "bool int2 int4 int8 serial float8 numeric text varchar bytea date timestamp"
          + " timestamptz uuid jsonb _int4 mood";
      for (String name : usual.split(" ")) say(found.get(name));
    });
  }

  static void ask(String name, Question question) {
    step(name, db -> {
      Object answer = question.ask(db.getMetaData());
      if (answer instanceof ResultSet found) rows(found);
      else say(answer);
    });
  }

  static void step(String name, Step body) {
    step = name;
    try (Connection db = DriverManager.getConnection(url)) {
      body.run(db);
    } catch (Exception error) {
      say("FAILED", error);
    }
  }

  /** Prints a statement's rows, its count, or the fields of its error. */
  static void tell(Connection db, String sql) throws SQLException {
    try (Statement statement = db.createStatement()) {
      if (statement.execute(sql)) rows(statement.getResultSet());
      else say(statement.getUpdateCount());
    } catch (PSQLException error) {
      var it = error.getServerErrorMessage();
      if (it == null) throw error;
      say(it.getSQLState(), it.getMessage(), it.getDetail(), it.getPosition(), it.getSchema(),
          it.getTable(), it.getColumn(), it.getConstraint());
    }
  }

  static void rows(ResultSet found) throws SQLException {
    while (found.next()) say(row(found));
  }

  static Object[] row(ResultSet found) throws SQLException {
    Object[] values = new Object[found.getMetaData().getColumnCount()];
    for (int at = 0; at < values.length; at++) {
      // How much of a disk something takes is each server's own.
      if (found.getMetaData().getColumnName(at + 1).equals("PAGES")) continue;
      Object value = found.getObject(at + 1);
      values[at] = value instanceof Array array ? array.getArray() : value;
    }
    return values;
  }

  static void say(Object... values) {
    System.out.println(step + ": " + Arrays.deepToString(values).replace('\n', ' '));
  }
}
