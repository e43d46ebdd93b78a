// Sequelize connects with its defaults, syncs a model and uses it. Takes the URL of an empty database.
const assert = require("node:assert/strict");
const { DataTypes, Sequelize } = require("sequelize");

async function main() {
  const sequelize = new Sequelize(process.argv[2], { logging: false });
  await sequelize.authenticate();
  const User = sequelize.define(
    "User",
    { name: { type: DataTypes.STRING, allowNull: false, unique: true }, born: DataTypes.DATEONLY },
    { indexes: [{ fields: ["born"] }] },
  );
  await sequelize.sync();
  await sequelize.sync(); // The second time it finds the table and its indexes in the catalog.
  await User.create({ name: "ann", born: "1990-02-03" });
  await assert.rejects(User.create({ name: "ann" }), { name: "SequelizeUniqueConstraintError" });
  const found = await User.findOne({ where: { name: "ann" } });
  assert.deepEqual([found.id, found.born], [1, "1990-02-03"]);
  await sequelize.close();
}

main();
