import java.math.BigDecimal;
import java.sql.*;
import java.time.*;
import java.util.*;

/** Uses the column store through PostgreSQL's driver. Its sixth run of a statement asks for binary results. */
public class WithJdbc {
    static List<String> column(ResultSet rows, String name) throws SQLException {
        List<String> values = new ArrayList<>();
        while (rows.next()) values.add(rows.getString(name));
        return values;
    }

    public static void main(String[] arguments) throws Exception {
        Connection db = DriverManager.getConnection("jdbc:postgresql://127.0.0.1:" + arguments[0] + "/shop", "ada", "");
        db.createStatement().execute("create table books (id int not null, title text, price numeric(10,2), added timestamptz, day date)");
        OffsetDateTime added = OffsetDateTime.parse("2026-03-04T05:06:07.089Z");
        db.setAutoCommit(false);
        PreparedStatement insert = db.prepareStatement("insert into books values (?, ?, ?, ?, ?)");
        for (int id = 0; id < 20; id++) {
            insert.setInt(1, id);
            insert.setString(2, "Buch \u00e4 " + id);
            insert.setBigDecimal(3, new BigDecimal("1.25").multiply(new BigDecimal(id)));
            insert.setObject(4, added);
            insert.setDate(5, java.sql.Date.valueOf("2026-03-04"));
            insert.addBatch();
        }
        assert Arrays.stream(insert.executeBatch()).sum() == 20;
        db.commit();

        PreparedStatement select = db.prepareStatement("select id, title, price, added, day from books where id = ?");
        for (int id = 0; id < 10; id++) {
            select.setInt(1, id);
            ResultSet row = select.executeQuery();
            assert row.next() && row.getInt("id") == id && row.getString("title").equals("Buch \u00e4 " + id);
            assert row.getBigDecimal("price").equals(new BigDecimal("1.25").multiply(new BigDecimal(id)));
            assert row.getObject("added", OffsetDateTime.class).equals(added);
            assert row.getObject("day", LocalDate.class).equals(LocalDate.of(2026, 3, 4)) && !row.next();
        }
        Statement inPages = db.createStatement();
        inPages.setFetchSize(3);
        assert column(inPages.executeQuery("select id from books order by id"), "id").size() == 20;

        DatabaseMetaData about = db.getMetaData();
        assert column(about.getSchemas(), "TABLE_SCHEM").contains("public");
        assert column(about.getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME").equals(List.of("books"));
        assert column(about.getColumns(null, "public", "books", "%"), "TYPE_NAME").equals(List.of("int4", "text", "numeric", "timestamptz", "date"));
        assert !about.getPrimaryKeys(null, "public", "books").next();
        db.createStatement().execute("alter table books add primary key (title, id)");
        assert column(about.getPrimaryKeys(null, "public", "books"), "COLUMN_NAME").equals(List.of("title", "id"));
        assert column(about.getIndexInfo(null, "public", "books", true, true), "COLUMN_NAME").equals(List.of("title", "id"));
        assert !about.getImportedKeys(null, "public", "books").next();
        assert column(about.getTypeInfo(), "TYPE_NAME").contains("int4");
        try {
            db.createStatement().executeQuery("select * from nothing");
            assert false;
        } catch (SQLException refused) {
            assert refused.getSQLState().equals("42P01");
        }
    }
}
