"""Superset runs all its migrations, creates its roles, and stores a user and a dashboard.

Takes the URL of an empty database.
"""

import os
import sys
from tempfile import TemporaryDirectory

with TemporaryDirectory() as home:
    os.environ["SUPERSET_HOME"] = home
    os.environ["SUPERSET_SECRET_KEY"] = os.urandom(32).hex()
    os.environ["SUPERSET__SQLALCHEMY_DATABASE_URI"] = sys.argv[1]

    # Superset reads its settings when it is imported, and its models need a running application.
    import flask_migrate
    from superset import db, security_manager
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        from superset.models.dashboard import Dashboard

        assert db.engine.dialect.name == "postgresql"
        flask_migrate.upgrade()
        app.appbuilder.add_permissions(update_perms=True)
        security_manager.sync_role_definitions()
        admin = security_manager.find_role("Admin")
        user = security_manager.add_user("ada", "Ada", "L", "ada@example.com", admin, "a password")
        db.session.add(Dashboard(dashboard_title="Delays", slug="delays", owners=[user]))
        db.session.commit()
        db.session.expire_all()
        assert [it.username for it in Dashboard.get("delays").owners] == ["ada"]
        assert len(admin.permissions) > 100
        assert db.session.scalar("SELECT safe_to_jsonb('{') IS NULL")
