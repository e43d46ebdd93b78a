//! SET ROLE and SET SESSION AUTHORIZATION, over a catalog with roles.

use phantom_base::sqlstate;
use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Membership, Role};
use phantom_settings::Settings;

#[test]
fn a_session_switches_to_a_permitted_role_and_back() {
    let membership =
        |role| Membership { role, is_admin: false, grantor: 10, ..Membership::default() };
    let role = |oid, name: &str, member_of| {
        let name = name.to_owned();
        (oid, Some(Role { oid, version: 1, name, member_of, ..Role::default() }))
    };
    let (ada, team) = (role(20_001, "ada", vec![membership(20_002)]), role(20_002, "team", vec![]));
    let catalog = CatalogSnapshot::default().with(1, vec![ada, team]);
    let begun = |name| {
        let mut settings = Settings::new(name);
        settings.see(crate::catalog_view(Arc::new(catalog.clone())));
        settings
    };
    let shown = |settings: &Settings| {
        ["role", "session_authorization", "is_superuser"].map(|name| settings.show(name).unwrap())
    };
    let mut settings = begun("ada");
    assert_eq!(shown(&settings), ["none", "ada", "off"]);
    settings.set("role", Some("team")).expect("she is in it");
    assert_eq!((settings.role(), settings.session_role()), ("team", "ada"));
    let refused = |settings: &mut Settings, name, role| {
        settings.set(name, Some(role)).expect_err("it may not").sqlstate
    };
    let denied = sqlstate::INSUFFICIENT_PRIVILEGE;
    assert_eq!(refused(&mut settings, "role", "postgres"), denied);
    assert_eq!(refused(&mut settings, "session_authorization", "team"), denied);
    let missing = sqlstate::INVALID_PARAMETER_VALUE;
    assert_eq!(refused(&mut settings, "role", "eve"), missing);
    settings.set("role", Some("none")).expect("back");
    assert_eq!(shown(&settings), ["none", "ada", "off"]);

    let mut settings = begun("postgres");
    settings.set("session_authorization", Some("ada")).expect("a superuser may");
    assert_eq!(shown(&settings), ["none", "ada", "off"]);
    assert_eq!(refused(&mut settings, "role", "postgres"), denied);
    settings.reset_all();
    assert_eq!(settings.role(), "ada", "only its own RESET takes it back");
    settings.set("session_authorization", None).expect("back");
    assert_eq!(shown(&settings), ["none", "postgres", "on"]);
    assert!(settings.show_all().iter().all(|(name, _)| *name != "role"));
}
