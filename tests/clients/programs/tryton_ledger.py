"""Tryton creates its tables, keeps a company's accounts, and updates its modules.

Takes the URL of an empty database.
"""

import os
import subprocess
import sys
from decimal import Decimal
from pathlib import Path
from tempfile import NamedTemporaryFile
from urllib.parse import urlsplit

URL = urlsplit(sys.argv[1])
os.environ["TRYTOND_DATABASE__URI"] = f"postgresql://{URL.netloc}/"


def administer(*arguments):
    with NamedTemporaryFile("w") as password:
        password.write(os.urandom(16).hex())
        password.flush()
        program = Path(sys.executable).with_name("trytond-admin")
        subprocess.run(
            [program, f"--database={URL.path[1:]}", *arguments],
            env=os.environ | {"TRYTONPASSFILE": password.name},
            check=True,
        )


administer("--update=account", "--activate-dependencies", "--email=ada@example.com")
# An update compares each table in the catalogs with its model.
administer("--update=party")

# Tryton reads its settings when it is imported.
from proteus import Model, Wizard, config  # noqa: E402  # See above.

config.set_trytond(f"postgresql://{URL.netloc}{URL.path}")

from trytond.modules.account.tests import tools  # noqa: E402  # As above.
from trytond.modules.company.tests.tools import create_company  # noqa: E402  # As above.

Party = Model.get("party.party")


def post(journal, debited, credited, amount):
    """Post a move between two accounts, and return its line for the customer."""
    move = Model.get("account.move")(period=year.periods[0], date=year.start_date)
    [move.journal] = Model.get("account.journal").find([("code", "=", journal)])
    for account, side in (debited, "debit"), (credited, "credit"):
        party = customer if account == "receivable" else None
        move.lines.new(account=accounts[account], party=party, **{side: Decimal(amount)})
    move.click("post")
    assert move.state == "posted"
    return next(line for line in move.lines if line.party)


create_company()
year = tools.create_fiscalyear()
year.click("create_period")
tools.create_chart()
accounts = tools.get_accounts()
customer = Party(name="Ada Lovelace")
customer.save()
assert Party.find([("rec_name", "ilike", "%lovelace%")]) == [customer]

sale = post("REV", "receivable", "revenue", "42.50")
post("REV", "receivable", "revenue", "10")
payment = post("CASH", "cash", "receivable", "42.50")
Wizard("account.move.reconcile_lines", [sale, payment])
assert sale.reconciliation
assert sale.reconciliation == payment.reconciliation
assert Party(customer.id).receivable == 10
assert Party.find([("receivable", ">", Decimal(0))]) == [customer]

with config.get_config().set_context(fiscalyear=year.id):
    ledger = Model.get("account.general_ledger.account").find([("end_balance", "!=", Decimal(0))])
    assert sorted(it.end_balance for it in ledger) == [Decimal("-52.50"), 10, Decimal("42.50")]
